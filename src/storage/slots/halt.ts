/** Stops the service of a shard whose data can't be trusted, for all processes at once. */
import { prefixEnd, type ShardStore } from '../store.ts';
import { encodeRecord, HALTED_KEY, TERM_PREFIX } from './records.ts';

/** The reason for a shard that has lost everything. */
export const EMPTY = 'its store is empty';

/** Ends all terms of the shard; none begins while the key `halted` exists. Does nothing if it is halted already. */
export async function haltShard(store: ShardStore, reason: string): Promise<void> {
  await store.txn({
    compares: [{ key: HALTED_KEY, modRevision: 0 }],
    changes: [
      { put: HALTED_KEY, value: encodeRecord({ reason }) },
      { delete: TERM_PREFIX, upTo: prefixEnd(TERM_PREFIX) },
    ],
  });
}
