/**
 * Decides which formats of stored data may be written at the moment.
 *
 * During a rolling upgrade, processes of two versions use the same shard, and each may
 * have to read what the other wrote. So the record of every term lists the formats that
 * its process reads. A newer format is used only when all living terms can read it
 * (docs/internals/journal.md, "Versions").
 */

/** The newest version of each format. */
export interface Formats {
  /** Entries of journals. */
  readonly journal: number;
  readonly checkpoint: number;
  /** Records in JSON: cluster, terms, slots. */
  readonly records: number;
  /** Records of slots that moved to another shard. If missing or 0, the process doesn't support moves. */
  readonly moves?: number;
  /** Requests that other processes forward. If missing or 0, they must not include client addresses. */
  readonly forwards?: number;
  /** Queries about lost shards. If missing or 0, the process doesn't respond to them. */
  readonly lost?: number;
  /**
   * Records of the longest TTLs (storage/slots/longest-ttl.ts). If missing or 0, the process doesn't
   * write them.
   */
  readonly ttls?: number;
  /**
   * Claims in journals, checkpoints, the audit trail and forwards. Format 2 adds permits and downgrades.
   * If missing, the process reads format 1, and rejects data that uses either.
   */
  readonly claims?: number;
  /** Group checkpoints. If missing or 0, the process replays the whole journal, and never deletes them. */
  readonly groups?: number;
  /**
   * The rules for owners and successors (storage/slots/placement/placement.ts). If missing or 0, the process spreads
   * the slots of each shard over all workers.
   */
  readonly placement?: number;
  /** Wide sessions. If missing or 0, the process renews them slot by slot, and notices only losses in active slots. */
  readonly sessions?: number;
  /** The cluster record. Missing in the previous release. */
  readonly cluster?: number;
}

export const PREVIOUS_RELEASE = '0.11.0';
/** The `format` of a cluster record on which the previous release does not start. */
export const CLUSTER_FORMAT = 4;

/** The formats that this version reads. */
export const READABLE_FORMATS: Required<Formats> = {
  journal: 1,
  checkpoint: 1,
  records: 1,
  moves: 1,
  forwards: 1,
  lost: 1,
  ttls: 1,
  claims: 2,
  groups: 1,
  placement: 1,
  sessions: 1,
  cluster: CLUSTER_FORMAT,
};

/** The formats that a gateway of version 0.5.0 reads. Its record doesn't list them. */
export const FIRST_GATEWAY_FORMATS: Formats = {
  journal: 1,
  checkpoint: 1,
  records: 1,
  moves: 1,
  forwards: 1,
  lost: 1,
  ttls: 1,
  claims: 2,
  groups: 1,
  placement: 1,
};

/** The formats that a process reads if its term record has no `formats` yet. */
const DEFAULT_FORMATS: Formats = {
  journal: 1,
  checkpoint: 1,
  records: 1,
  moves: 0,
  forwards: 0,
  lost: 0,
  ttls: 0,
  claims: 1,
  groups: 0,
  placement: 0,
};

/** Returns the newest formats that this version and the processes of all `living` terms can read. */
export function writableFormats(
  living: Iterable<{ readonly formats?: Formats }>,
): Required<Omit<Formats, 'cluster'>> {
  let { journal, checkpoint, records, moves, forwards, lost, ttls, claims, groups, placement, sessions } =
    READABLE_FORMATS;
  for (const { formats = DEFAULT_FORMATS } of living) {
    journal = Math.min(journal, formats.journal);
    checkpoint = Math.min(checkpoint, formats.checkpoint);
    records = Math.min(records, formats.records);
    moves = Math.min(moves, formats.moves ?? 0);
    forwards = Math.min(forwards, formats.forwards ?? 0);
    lost = Math.min(lost, formats.lost ?? 0);
    ttls = Math.min(ttls, formats.ttls ?? 0);
    claims = Math.min(claims, formats.claims ?? 1);
    groups = Math.min(groups, formats.groups ?? 0);
    placement = Math.min(placement, formats.placement ?? 0);
    sessions = Math.min(sessions, formats.sessions ?? 0);
  }
  return { journal, checkpoint, records, moves, forwards, lost, ttls, claims, groups, placement, sessions };
}
