/**
 * The summary of what has been published from all shards (docs/internals/journal.md, "Publishers"). It is in one
 * shard, its home.
 */
import { SUMMARY_KEY } from '../slots/records.ts';
import type { ShardStore } from '../store.ts';
import { decodeStored, type Stored } from './publishers.ts';
import type { Bookmark } from './readers.ts';

/** The value of SUMMARY_KEY. All events up to its positions are in Kafka, and covered by the summary's heads. */
export interface SummaryRecord extends Bookmark {
  /** The process that writes this record, or '' after it has stopped. */
  readonly process: string;
  /** The process can't deliver signatures to Kafka. */
  readonly isStuck?: boolean | undefined;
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
