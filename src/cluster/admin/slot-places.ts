/** Finds out in which shard slots are, from the records of all shards, when one of them can't be trusted. */
import { getMany, type ShardStore } from '../../storage/store.ts';
import {
  decodeMovedRecord,
  decodeSlotRecord,
  movedKey,
  slotKey,
  type SlotRecord,
} from '../../storage/slots/records.ts';

/** A slot as the shard in question and the other shards know it. */
export interface Placed {
  readonly slot: number;
  /** Where the slot is now. '': nobody knows the slot. */
  readonly home: string;
  readonly epoch: number;
  /** The home has a record of the slot, or gets one from the shard that it left. */
  readonly isThere: boolean;
  /** The record in the shard in question; undefined: it has none. */
  readonly record: SlotRecord | undefined;
  readonly modRevision: number;
}

/**
 * The entry with the highest epoch is the newest.
 * @param store the shard in question, whose records are returned
 * @param isBelieved whether its entries count, too
 */
export async function place(
  store: ShardStore,
  others: readonly ShardStore[],
  slots: readonly number[],
  isBelieved = true,
): Promise<Placed[]> {
  const keys = slots.flatMap((slot) => [slotKey(slot), movedKey(slot)]);
  const stores = [store, ...others];
  // One step for each shard: at any moment a shard has either the slot or a note where it went.
  const found = await Promise.all(
    stores.map(async (one) => new Map((await getMany(one, keys)).map((entry) => [entry.key, entry]))),
  );
  return slots.map((slot) => {
    let newest = { home: '', epoch: 0, isThere: false };
    for (const [i, entries] of found.entries()) {
      if (i === 0 && !isBelieved) continue;
      const here = entries.get(slotKey(slot));
      const gone = entries.get(movedKey(slot));
      const record = here && decodeSlotRecord(here.value);
      const moved = gone && decodeMovedRecord(gone.value);
      if (record !== undefined && record.epoch >= newest.epoch)
        newest = { home: stores[i].name, epoch: record.epoch, isThere: true };
      if (moved !== undefined && moved.epoch > newest.epoch)
        newest = { home: moved.shard, epoch: moved.epoch, isThere: moved.pending };
      else if (moved?.epoch === newest.epoch && moved.pending) newest.isThere = true;
    }
    const own = found[0].get(slotKey(slot));
    const record = own && decodeSlotRecord(own.value);
    return { slot, ...newest, record, modRevision: own?.modRevision ?? 0 };
  });
}

/**
 * The same when the shard has lost everything, and no worker has anything of it any more. A slot
 * that is in no other shard and not on its way to one was in the lost one.
 */
export async function placeLost(
  store: ShardStore,
  others: readonly ShardStore[],
  slots: readonly number[],
): Promise<Placed[]> {
  const first = await place(store, others, slots, false);
  const isSomewhere = ({ home, isThere }: Placed): boolean => isThere && home !== store.name;
  const missing = first.filter((placed) => !isSomewhere(placed)).map(({ slot }) => slot);
  if (missing.length === 0) return first;
  // It may have come to its new shard after that one was read. Then it is there now, or has gone on.
  const second = new Map((await place(store, others, missing, false)).map((placed) => [placed.slot, placed]));
  return first.map((placed) => {
    const now = second.get(placed.slot);
    if (now === undefined) return placed;
    const hasMoved = now.epoch !== placed.epoch || now.home !== placed.home;
    if (isSomewhere(now) || (hasMoved && now.home !== store.name)) return now;
    // Above what the lost shard may have decided: it had the slot, and may have sent it on.
    return { ...now, home: store.name, epoch: Math.max(1, now.epoch) + 2, record: undefined };
  });
}
