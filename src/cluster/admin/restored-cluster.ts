/**
 * Accepts all shards of a stopped cluster together, for `holdfast shards restore`.
 *
 *   halt all ──► give each slot exactly one shard ──► make the plans and TTL records agree
 *     ──► raise all counters to one floor ──► record the wait in each shard
 *
 * No shard can be served before the last step, so no slot moves with a counter that was not raised. After an
 * interruption, all steps are run again.
 */
import { systemClock } from '../../platform/clock.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { haltRestored } from '../../storage/slots/halt.ts';
import { newestPlan, readMembership } from '../../storage/slots/membership.ts';
import { slotsOf } from '../../storage/slots/places.ts';
import {
  decodeMovedRecord,
  decodeSlotRecord,
  encodeRecord,
  HALTED_KEY,
  type HaltedRecord,
  MOVED_PREFIX,
  movedKey,
  type MovedRecord,
  NEW_SLOT,
  PLAN_KEY,
  SLOT_PREFIX,
  slotKey,
  type SlotRecord,
} from '../../storage/slots/records.ts';
import type { NextMark } from '../../storage/slots/restore-mark.ts';
import { encodePlan } from '../../storage/slots/shards-plan.ts';
import { eachEntry, type ShardStore } from '../../storage/store.ts';
import {
  changeTtlRecord,
  mergeTtlRecords,
  readTtlRecord,
  untilFreeMs,
} from '../../storage/slots/longest-ttl.ts';
import { loadSlots, longestTtlIn, readSlotRecords } from '../../worker/ownership/takeover/stored-slots.ts';
import { PackedWriter } from './packed-writer.ts';
import { countRestore, leaving, markRestore, raiseShard, type RestoreOptions } from './restored-shard.ts';

export interface RestoredShard {
  readonly shard: ShardSettings;
  readonly store: ShardStore;
  /** The checksum of the backup file that the data came from. Undefined if the shard has kept its data. */
  readonly backup: string | undefined;
}

export interface AcceptedCluster {
  readonly mark: NextMark;
  /** All new fencing tokens are above this. */
  readonly tokenFloor: number;
  readonly waitMs: number;
  /** The number of slots, by shard. */
  readonly slots: ReadonlyMap<string, number>;
}

interface Halted extends RestoredShard {
  readonly record: HaltedRecord;
  readonly writer: PackedWriter;
}

/** The highest counter of a shard's slots, and their longest TTL plus lock delay. It writes nothing. */
export async function boundsOf(store: ShardStore): Promise<{ counter: number; ttlMs: number }> {
  let [counter, ttlMs] = [0, 0];
  // The journal replaces a damaged group checkpoint, and `acceptCluster` reports it.
  for await (const { slot } of loadSlots(store, await readSlotRecords(store), systemClock, () => {})) {
    counter = Math.max(counter, slot.counter);
    ttlMs = Math.max(ttlMs, longestTtlIn(slot));
  }
  return { counter, ttlMs };
}

/**
 * @param highestToken the highest that is known from any data. It is above the mark's floor if a clock was wrong
 * @throws ShardError, ShardChanged, ClockTooFarAhead
 */
export async function acceptCluster(
  shards: readonly RestoredShard[],
  longestTtlMs: number,
  options: Omit<RestoreOptions, 'waitMs'>,
  highestToken = 0,
): Promise<AcceptedCluster> {
  const halted: Halted[] = [];
  for (const one of shards) {
    const { record, modRevision } = await haltRestored(one.store, one.backup);
    halted.push({ ...one, record, writer: new PackedWriter(one.store, { key: HALTED_KEY, modRevision }) });
  }
  const mark = await markRestore(storesOf(halted), options);
  const tokenFloor = Math.max(mark.floor, highestToken + 1);
  await countRestore(storesOf(halted), options.clock.wallMs());
  const members = await Promise.all(storesOf(halted).map(readMembership));
  const slots = new Map<string, number>();
  for (const [name, cluster] of new Map(members.map((one) => [one.cluster!.place, one.cluster!]))) {
    const place = halted.filter((_, i) => members[i].cluster!.place === name);
    await settleMoves(place, slotsOf(cluster));
    await mergeTtls(storesOf(place));
    for (const { store, writer } of place) {
      const others = storesOf(place).filter((other) => other !== store);
      slots.set(store.name, await raiseShard(store, others, tokenFloor, options, writer));
    }
  }
  await mergePlans(halted, slots);
  const waitMs = untilFreeMs(longestTtlMs);
  for (const { record, writer } of halted) {
    await writer.add([{ put: HALTED_KEY, value: encodeRecord({ ...record, waitMs }) }]);
    await writer.flush();
  }
  return { mark, tokenFloor, waitMs, slots };
}

function storesOf(shards: readonly RestoredShard[]): ShardStore[] {
  return shards.map(({ store }) => store);
}

/**
 * The shards were copied at different moments, so a slot that was moving may be in two of them, or in none.
 * It stays in the shard with its newest state, which undoes a pending move. Workers move it again later.
 */
async function settleMoves(place: readonly Halted[], slots: readonly number[]): Promise<void> {
  const all = await Promise.all(place.map(async (one) => ({ ...one, ...(await readSlots(one.store)) })));
  for (const slot of slots) {
    const copies = all.map(({ store, writer, records, moves }) => {
      const [record, move] = [records.get(slot), moves.get(slot)];
      // The state that a pending move carries is from the epoch before the move.
      const frozen = move?.pending
        ? { ...NEW_SLOT, epoch: move.epoch - 1, checkpoint: move.checkpoint }
        : undefined;
      const epoch = Math.max(record?.epoch ?? 0, move?.epoch ?? 0);
      return { name: store.name, writer, state: record ?? frozen, epoch };
    });
    const [kept, ...others] = copies.sort((a, b) => (b.state?.epoch ?? 0) - (a.state?.epoch ?? 0));
    const newest = Math.max(...copies.map((copy) => copy.epoch));
    const outdated = others.filter(({ state }) => state !== undefined);
    if (kept.state?.epoch === newest && outdated.length === 0) continue;
    const epoch = newest + 1;
    const value = encodeRecord({ ...(kept.state ?? NEW_SLOT), epoch });
    await kept.writer.add([{ put: slotKey(slot), value }, { delete: movedKey(slot) }]);
    for (const { writer } of outdated) await writer.add(leaving({ slot, shard: kept.name, epoch }));
  }
  for (const { writer } of place) await writer.flush();
}

async function readSlots(
  store: ShardStore,
): Promise<{ records: Map<number, SlotRecord>; moves: Map<number, MovedRecord> }> {
  const read = async <T>(prefix: string, decode: (value: Uint8Array) => T): Promise<Map<number, T>> => {
    const found = new Map<number, T>();
    await eachEntry(store, prefix, {}, ({ key, value }) => {
      found.set(Number(key.slice(prefix.length)), decode(value));
    });
    return found;
  };
  return {
    records: await read(SLOT_PREFIX, decodeSlotRecord),
    moves: await read(MOVED_PREFIX, decodeMovedRecord),
  };
}

/** A TTL that one shard has recorded must be known to a second one, whose copy may be older. */
async function mergeTtls(stores: readonly ShardStore[]): Promise<void> {
  const records = await Promise.all(stores.map(async (store) => (await readTtlRecord(store)).record));
  for (const store of stores) await changeTtlRecord(store, () => mergeTtlRecords(records));
}

/** Writes the newest plan to all shards. A shard that it has removed, but that has slots again, returns with weight 0. */
async function mergePlans(shards: readonly Halted[], slots: ReadonlyMap<string, number>): Promise<void> {
  const plan = newestPlan(await Promise.all(storesOf(shards).map(readMembership)));
  if (plan === undefined) return;
  const returning = shards
    .map(({ shard }) => ({ ...shard, weight: 0 }))
    .filter(({ name }) => slots.get(name)! > 0 && !plan.shards.some((shard) => shard.name === name))
    // A plan does not cover the places that were added after it.
    .filter(({ place }) => place === undefined || plan.places?.includes(place.name));
  const version = plan.version + Math.sign(returning.length);
  const value = encodePlan({ ...plan, version, shards: [...plan.shards, ...returning] });
  for (const { writer } of shards) {
    await writer.add([{ put: PLAN_KEY, value }]);
    await writer.flush();
  }
}
