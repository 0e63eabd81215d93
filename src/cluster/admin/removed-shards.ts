/**
 * Finds slots that are in a shard that is being removed, or are moving there. The removal would leave them
 * unserved.
 */
import { eachEntry, type ShardStore } from '../../storage/store.ts';
import {
  decodeMovedRecord,
  FOLLOWED_PREFIX,
  MOVED_PREFIX,
  SLOT_PREFIX,
} from '../../storage/slots/records.ts';

/**
 * Counts the slots that need the shard. It reads the records, because this process's owner map may be
 * slightly outdated. The other shards are read first, because a move stays pending in its source shard
 * until the slot has arrived.
 *
 * @throws ShardError
 */
export async function slotsThatNeed(removed: ShardStore, others: readonly ShardStore[]): Promise<number> {
  const slots = new Set<string>();
  for (const store of others)
    await eachEntry(store, MOVED_PREFIX, {}, ({ key, value }) => {
      const { pending, shard } = decodeMovedRecord(value);
      if (pending && shard === removed.name) slots.add(key.slice(MOVED_PREFIX.length));
    });
  await eachEntry(removed, FOLLOWED_PREFIX, {}, ({ key, value }) => {
    if (key.startsWith(SLOT_PREFIX)) slots.add(key.slice(SLOT_PREFIX.length));
    else if (key.startsWith(MOVED_PREFIX) && decodeMovedRecord(value).pending)
      slots.add(key.slice(MOVED_PREFIX.length));
  });
  return slots.size;
}
