/**
 * The summary of what has been published from all shards (docs/internals/journal.md, "Publishers"). It is in one
 * shard, its home, and has the form in which versions up to 0.4.0 store their progress.
 */
import { SUMMARY_KEY } from '../slots/records.ts';
import { type Change, prefixEnd, type ShardStore } from '../store.ts';
import { decodeStored, type Stored } from './publishers.ts';
import type { Bookmark } from './readers.ts';

const OLDER_REPORT_PREFIX = `${SUMMARY_KEY}-active/`;

/** Deletes the heartbeats of 0.4.0. Its living processes write theirs again. */
export const DELETE_OLDER_REPORTS: Change = {
  delete: OLDER_REPORT_PREFIX,
  upTo: prefixEnd(OLDER_REPORT_PREFIX),
  unwatched: true,
};

/** The value of SUMMARY_KEY. All events up to its positions are in Kafka, and covered by the summary's heads. */
export interface SummaryRecord extends Bookmark {
  /** The process that writes this record, or '' after it has stopped. */
  readonly process: string;
  /** Equals `process`, unless an older version has taken over: some of those keep members that they don't know. */
  readonly summarizer?: string | undefined;
  /** The process can't deliver signatures to Kafka. */
  readonly isStuck?: boolean | undefined;
  /** Only 0.4.0 writes this. */
  readonly sharing?: { readonly leader: string } | undefined;
}

export interface Summary {
  readonly home: ShardStore;
  readonly record: Stored<SummaryRecord> | undefined;
}

/** @throws ShardError */
export async function readSummary(home: ShardStore): Promise<Summary> {
  const entry = await home.get(SUMMARY_KEY);
  return { home, record: entry && decodeStored(entry) };
}

/** Whether an older version holds the record. That version then publishes all shards. */
export function isHeldByOlder(record: SummaryRecord | undefined): boolean {
  return record !== undefined && record.process !== '' && record.summarizer !== record.process;
}
