/** The records of the processes that publish one shard's audit trail (docs/internals/journal.md, "Publishers"). */
import { PUBLISHING_KEY } from '../slots/records.ts';
import { type Change, type KeyValue, prefixEnd, type ShardStore } from '../store.ts';
import type { Position } from './readers.ts';

/** Reports of one shard's publishers that are read. Further ones are seen once dead ones have been deleted. */
const PUBLISHER_REPORTS_MAX = 1_000;

/** Sorts directly after PUBLISHING_KEY and before the heads, so that one read covers the record and all reports. */
const REPORT_PREFIX = `${PUBLISHING_KEY}-active/`;

/** The value of PUBLISHING_KEY. */
export interface PublishingRecord {
  /** The process that writes this record, or '' after it has resigned. */
  readonly leader: string;
  /** Changes whenever the members do. */
  readonly generation: string;
  /** The processes that divide the shard's slots. */
  readonly members: readonly string[];
  /** All events up to this position are in Kafka, and covered by stored heads. */
  readonly position: Position;
  /** No member can deliver to Kafka. */
  readonly isStuck: boolean;
}

/** The heartbeat of a process that offers to publish the shard. */
export interface PublisherReport {
  /** The fraction of the process's slots that are in this shard. */
  readonly weight: number;
  readonly canDeliver: boolean;
  /** Present while the process publishes a share. */
  readonly share?: { readonly generation: string; readonly position: Position } | undefined;
}

export interface Stored<Value> {
  readonly value: Value;
  readonly modRevision: number;
}

export interface Publishers {
  readonly record: Stored<PublishingRecord> | undefined;
  /** By process. */
  readonly reports: ReadonlyMap<string, Stored<PublisherReport>>;
}

/** @throws ShardError */
export async function readPublishers(store: ShardStore): Promise<Publishers> {
  const limit = PUBLISHER_REPORTS_MAX;
  const reports = new Map<string, Stored<PublisherReport>>();
  let record: Publishers['record'];
  for (let from = PUBLISHING_KEY; ;) {
    const { entries, more } = await store.range(from, prefixEnd(REPORT_PREFIX), { limit });
    for (const entry of entries) {
      if (entry.key === PUBLISHING_KEY) record = decodeStored(entry);
      else reports.set(entry.key.slice(REPORT_PREFIX.length), decodeStored(entry));
    }
    if (!more || reports.size >= limit) return { record, reports };
    from = `${entries.at(-1)!.key}\0`;
  }
}

/** Whether any process offers to publish the shard. @throws ShardError */
export async function hasPublishers(store: ShardStore): Promise<boolean> {
  return (await store.range(REPORT_PREFIX, prefixEnd(REPORT_PREFIX), { limit: 1 })).entries.length > 0;
}

/** Returns the position up to which the shard's events are in Kafka. @throws ShardError */
export async function readPublished(store: ShardStore): Promise<Position> {
  const entry = await store.get(PUBLISHING_KEY);
  return entry === undefined ? { revision: 0 } : decodeStored<PublishingRecord>(entry).value.position;
}

export function decodeStored<Value>({ value, modRevision }: KeyValue): Stored<Value> {
  return { value: JSON.parse(Buffer.from(value).toString()) as Value, modRevision };
}

/**
 * Writes a record, with further changes. Returns undefined if another process has replaced `previous` first.
 *
 * @throws ShardError
 */
export async function replaceStored<Value>(
  store: ShardStore,
  key: string,
  previous: Stored<Value> | undefined,
  value: Value,
  more: readonly Change[] = [],
): Promise<Stored<Value> | undefined> {
  const { succeeded, revision } = await store.txn({
    compares: [{ key, modRevision: previous?.modRevision ?? 0 }],
    changes: [{ put: key, value: Buffer.from(JSON.stringify(value)), unwatched: true }, ...more],
  });
  return succeeded ? { value, modRevision: revision } : undefined;
}

export function putReport(process: string, report: PublisherReport): Change {
  return { put: REPORT_PREFIX + process, value: Buffer.from(JSON.stringify(report)), unwatched: true };
}

export function deleteReport(process: string): Change {
  return { delete: REPORT_PREFIX + process, unwatched: true };
}
