/** Stops all processes at once from serving a shard whose data can't be trusted. */
import { prefixEnd, type ShardStore } from '../store.ts';
import { encodeRecord, HALTED_KEY, TERM_PREFIX } from './records.ts';

/** The halt reason for a shard that has lost all its data. */
export const EMPTY = 'its store is empty';

/**
 * Ends all terms of the shard; none begins while the key `halted` exists. Does nothing if it is halted
 * already.
 */
export async function haltShard(store: ShardStore, reason: string): Promise<void> {
  await store.txn({
    compares: [{ key: HALTED_KEY, modRevision: 0 }],
    changes: [
      { put: HALTED_KEY, value: encodeRecord({ reason }) },
      { delete: TERM_PREFIX, upTo: prefixEnd(TERM_PREFIX) },
    ],
  });
}
