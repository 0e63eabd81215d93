/**
 * Determines which shard each slot is in, from the records of all shards, when one shard can't be trusted.
 */
import { getMany, type ShardStore } from '../../storage/store.ts';
import {
  decodeMovedRecord,
  decodeSlotRecord,
  HALTED_KEY,
  movedKey,
  slotKey,
  type SlotRecord,
} from '../../storage/slots/records.ts';
import { wasRemoved } from '../../storage/slots/shards-plan.ts';
import { readPlan } from './plan-copies.ts';

/** More than the moves that a slot can have made unrecorded. Processes ignore a record with a lower epoch. */
const MOVES_FORGOTTEN = 1_024;

/** The location of a slot, according to the shard under recovery and the other shards. */
export interface SlotLocation {
  readonly slot: number;
  /** The shard that has the slot now, or '' if no shard has any record of it. */
  readonly shard: string;
  readonly epoch: number;
  /** The shard has the slot's record, or will get it from a pending move. */
  readonly isThere: boolean;
  /** Another shard has a pending move into the shard under recovery, which has no record of that move. */
  readonly isArriving: boolean;
  /** The slot's record in the shard under recovery, if it has one. */
  readonly record: SlotRecord | undefined;
  readonly modRevision: number;
}

/**
 * Locates each slot by its slot record or move record with the highest epoch, which is the newest.
 * @param store the shard under recovery, whose records are returned
 * @param isTrusted whether the records in `store` count when locating the slots
 */
export async function locateSlots(
  store: ShardStore,
  others: readonly ShardStore[],
  slots: readonly number[],
  isTrusted = true,
): Promise<SlotLocation[]> {
  const keys = slots.flatMap((slot) => [slotKey(slot), movedKey(slot)]);
  const stores = [store, ...others];
  // Read each shard atomically: at any moment, a shard that has had the slot has either its record or a
  // move record.
  const found = await Promise.all(
    stores.map(async (one) => new Map((await getMany(one, keys)).map((entry) => [entry.key, entry]))),
  );
  return slots.map((slot) => {
    let newest = { shard: '', epoch: 0, isThere: false };
    const left = found[0].get(movedKey(slot));
    const leftEpoch = left === undefined ? 0 : decodeMovedRecord(left.value).epoch;
    let isArriving = false;
    for (const [i, entries] of found.entries()) {
      if (i === 0 && !isTrusted) continue;
      const here = entries.get(slotKey(slot));
      const gone = entries.get(movedKey(slot));
      const record = here && decodeSlotRecord(here.value);
      const moved = gone && decodeMovedRecord(gone.value);
      if (moved?.pending && moved.shard === store.name && moved.epoch >= leftEpoch) isArriving = true;
      if (record !== undefined && record.epoch >= newest.epoch)
        newest = { shard: stores[i].name, epoch: record.epoch, isThere: true };
      if (moved !== undefined && moved.epoch > newest.epoch)
        newest = { shard: moved.shard, epoch: moved.epoch, isThere: moved.pending };
      else if (moved?.epoch === newest.epoch && moved.pending) newest.isThere = true;
    }
    const own = found[0].get(slotKey(slot));
    const record = own && decodeSlotRecord(own.value);
    return { slot, ...newest, isArriving, record, modRevision: own?.modRevision ?? 0 };
  });
}

/**
 * Locates slots after `store` was restored. A removed shard has taken its move records with it, and a new shard
 * with its name knows nothing of them. So a slot whose trail ends there, and that no other shard has, arrived in
 * `store` after the copy was made.
 */
export async function locateRestoredSlots(
  store: ShardStore,
  others: readonly ShardStore[],
  slots: readonly number[],
): Promise<SlotLocation[]> {
  const first = await locateSlots(store, others, slots);
  const isAstray = ({ shard, isThere }: SlotLocation): boolean =>
    !isThere && shard !== '' && shard !== store.name;
  if (!first.some(isAstray)) return first;
  const plan = await readPlan(others);
  const mayHaveThem = new Set<string>();
  for (const other of others)
    if (plan === undefined || !wasRemoved(plan, other.name) || (await other.get(HALTED_KEY)) !== undefined)
      mayHaveThem.add(other.name);
  // A slot that was just moving between two other shards is found by the second read.
  return (await locateSlots(store, others, slots)).map((now, i) =>
    isAstray(now) && now.epoch === first[i].epoch && !mayHaveThem.has(now.shard)
      ? { ...now, shard: store.name, epoch: now.epoch + MOVES_FORGOTTEN, record: undefined }
      : now,
  );
}

/**
 * Locates slots after `store` has lost all its data and all workers have given it up. A slot that is
 * neither in another shard nor moving to one was in the lost shard.
 */
export async function locateLostSlots(
  store: ShardStore,
  others: readonly ShardStore[],
  slots: readonly number[],
): Promise<SlotLocation[]> {
  const first = await locateSlots(store, others, slots, false);
  const isSomewhere = ({ shard, isThere }: SlotLocation): boolean => isThere && shard !== store.name;
  const missing = first.filter((location) => !isSomewhere(location)).map(({ slot }) => slot);
  if (missing.length === 0) return first;
  // A slot may have reached its new shard after that shard was read. A second read finds it there, or
  // finds that it has moved on.
  const second = new Map(
    (await locateSlots(store, others, missing, false)).map((location) => [location.slot, location]),
  );
  return first.map((location) => {
    const now = second.get(location.slot);
    if (now === undefined) return location;
    const hasMoved = now.epoch !== location.epoch || now.shard !== location.shard;
    if (isSomewhere(now) || (hasMoved && now.shard !== store.name)) return now;
    // Choose an epoch above any that the lost shard could have used: it had the slot, and may have begun
    // to move it on.
    return { ...now, shard: store.name, epoch: Math.max(1, now.epoch) + 2, record: undefined };
  });
}
