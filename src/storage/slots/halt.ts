/** Stops all processes at once from serving a shard whose data can't be trusted. */
import { type Change, prefixEnd, type ShardStore } from '../store.ts';
import { encodeRecord, HALTED_KEY, type HaltedRecord, TERM_PREFIX } from './records.ts';

/** The halt reason for a shard that has lost all its data. */
export const EMPTY = 'its store is empty';

/** Has a lease, and is rewritten while any process waits for a halt to end. Such a process has no term. */
export const WAITING_KEY = 'holdfast/waiting';

/**
 * Ends all terms of the shard; none begins while the key `halted` exists. Does nothing if it is halted
 * already.
 */
export async function haltShard(store: ShardStore, reason: string): Promise<void> {
  await store.txn({ compares: [{ key: HALTED_KEY, modRevision: 0 }], changes: halting({ reason }) });
}

/** Also replaces an earlier halt, which may have been accepted already and would end by itself. */
export async function haltRestored(
  store: ShardStore,
  backup?: string,
): Promise<{ record: HaltedRecord; modRevision: number }> {
  const record = { reason: 'its data comes from holdfast shards backup', backup };
  const { revision } = await store.txn({ compares: [], changes: halting(record) });
  return { record, modRevision: revision };
}

function halting(record: HaltedRecord): Change[] {
  return [
    { put: HALTED_KEY, value: encodeRecord(record) },
    { delete: TERM_PREFIX, upTo: prefixEnd(TERM_PREFIX) },
  ];
}
