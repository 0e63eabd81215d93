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
  /** Records of slots that moved to another shard. Missing, or 0: the process knows no such moves. */
  readonly moves?: number;
  /** What other processes send it to be answered. Missing, or 0: without addresses of clients. */
  readonly forwards?: number;
  /** Questions about shards that are lost. Missing, or 0: the process does not answer them. */
  readonly lost?: number;
  /** Notes of the longest TTLs (cluster/longest-ttl/records.ts). Missing, or 0: the process writes none. */
  readonly ttls?: number;
}

/** The formats that this version reads. */
export const READABLE_FORMATS: Required<Formats> = {
  journal: 1,
  checkpoint: 1,
  records: 1,
  moves: 1,
  forwards: 1,
  lost: 1,
  ttls: 1,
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
};

/** Returns the newest formats that this version and the processes of all `living` terms can read. */
export function writableFormats(living: Iterable<{ readonly formats?: Formats }>): Required<Formats> {
  let { journal, checkpoint, records, moves, forwards, lost, ttls } = READABLE_FORMATS;
  for (const { formats = DEFAULT_FORMATS } of living) {
    journal = Math.min(journal, formats.journal);
    checkpoint = Math.min(checkpoint, formats.checkpoint);
    records = Math.min(records, formats.records);
    moves = Math.min(moves, formats.moves ?? 0);
    forwards = Math.min(forwards, formats.forwards ?? 0);
    lost = Math.min(lost, formats.lost ?? 0);
    ttls = Math.min(ttls, formats.ttls ?? 0);
  }
  return { journal, checkpoint, records, moves, forwards, lost, ttls };
}
