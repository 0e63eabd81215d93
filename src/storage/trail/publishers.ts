/**
 * The records of the processes that publish the audit trail to Kafka (docs/internals/journal.md, "Publishers").
 * They are all in one shard, the publishers' home.
 */
import { PUBLISHER_KEY } from '../slots/records.ts';
import { type Change, prefixEnd, type ShardStore } from '../store.ts';
import type { Bookmark } from './readers.ts';

/** Sorts directly after PUBLISHER_KEY and before the heads, so that one read covers the record and all reports. */
const REPORT_PREFIX = `${PUBLISHER_KEY}-active/`;
/** Reports beyond this many are seen once those of dead processes have been deleted. */
const REPORTS_MAX = 1_000;

/** How the slots are divided. */
export interface Sharing {
  /**
   * The process that wrote this. An older version that takes over keeps members that it doesn't know, so the
   * division holds only while this equals the record's `process`.
   */
  readonly leader: string;
  /** Unique to this division. */
  readonly generation: string;
  readonly members: readonly string[];
}

/** The value of PUBLISHER_KEY. All events up to its positions are in Kafka, and covered by the stored heads. */
export interface PublisherRecord extends Bookmark {
  /** The leader, or a process of an older version, which publishes alone. It is '' after that process has stopped. */
  readonly process: string;
  readonly sharing?: Sharing | undefined;
}

/** A process's heartbeat. While the process publishes, it has the positions of its share. */
export interface PublisherReport extends Bookmark {
  readonly generation?: string | undefined;
}

export interface Stored<Value> {
  readonly value: Value;
  readonly modRevision: number;
}

export interface Publishers {
  readonly home: ShardStore;
  readonly record: Stored<PublisherRecord> | undefined;
  /** By process. */
  readonly reports: ReadonlyMap<string, Stored<PublisherReport>>;
}

/** @throws ShardError */
export async function readPublishers(home: ShardStore): Promise<Publishers> {
  const reports = new Map<string, Stored<PublisherReport>>();
  let record: Publishers['record'];
  for (let from = PUBLISHER_KEY; ;) {
    const { entries, more } = await home.range(from, prefixEnd(REPORT_PREFIX), { limit: REPORTS_MAX });
    for (const { key, value: bytes, modRevision } of entries) {
      const value = JSON.parse(Buffer.from(bytes).toString()) as PublisherRecord & PublisherReport;
      if (key === PUBLISHER_KEY) record = { value, modRevision };
      else reports.set(key.slice(REPORT_PREFIX.length), { value, modRevision });
    }
    if (!more || reports.size >= REPORTS_MAX) return { home, record, reports };
    from = `${entries.at(-1)!.key}\0`;
  }
}

/** Returns undefined if nobody leads, or if an older version publishes. */
export function sharingOf(record: PublisherRecord | undefined): Sharing | undefined {
  return record?.sharing?.leader === record?.process ? record?.sharing : undefined;
}

export function putRecord(record: PublisherRecord): Change {
  return { put: PUBLISHER_KEY, value: Buffer.from(JSON.stringify(record)), unwatched: true };
}

export function putReport(process: string, report: PublisherReport): Change {
  return { put: REPORT_PREFIX + process, value: Buffer.from(JSON.stringify(report)), unwatched: true };
}

export function deleteReport(process: string): Change {
  return { delete: REPORT_PREFIX + process, unwatched: true };
}
