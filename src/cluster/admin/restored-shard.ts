/**
 * Makes the data of a halted shard safe to serve, after an operator has confirmed that no newer data
 * exists. The shard is not served in the meantime, so an interrupted run loses nothing and can be started
 * again.
 *
 *   halted ──► record the restore in all shards (storage/slots/restore-mark.ts)
 *   ──► each slot, by where it is now:
 *     in this shard           its counter is raised above every fencing token it ever issued
 *     arrived after the copy  it is recreated empty, with a raised counter
 *     left after the copy     its old record is deleted, because another shard has the slot
 *   ──► the key `halted` records how long to wait ──► workers serve the shard after that time
 *       (worker/shard/view/older-copy.ts)
 */
import { describeDamaged, type OnDamaged } from '../../worker/ownership/takeover/starting-points.ts';
import { type Clock, momentOf } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { encodeCheckpoint } from '../../lock/journal/checkpoint.ts';
import { type Change, eachEntry, type KeyValue, prefixEnd, type ShardStore } from '../../storage/store.ts';
import {
  checkpointKey,
  checkpointPrefix,
  checkpointsOfSlot,
  CLUSTER_KEY,
  decodeClusterRecord,
  decodeHalted,
  decodeMovedRecord,
  encodeRecord,
  HALTED_KEY,
  MOVED_PREFIX,
  movedKey,
  type MovedRecord,
  NEW_SLOT,
  slotKey,
  type SlotRecord,
} from '../../storage/slots/records.ts';
import { slotsOf } from '../../storage/slots/places.ts';
import {
  type NextMark,
  nextMark,
  RAISE,
  readMark,
  replaceMark,
  type RestoreMark,
} from '../../storage/slots/restore-mark.ts';
import { advanceShard } from '../../storage/slots/upgrade.ts';
import { PackedWriter, ShardChanged } from './packed-writer.ts';
import { locateSlots, type SlotLocation, locateLostSlots, locateRestoredSlots } from './slot-locations.ts';
import { loadSlots } from '../../worker/ownership/takeover/stored-slots.ts';

/** Workers disturb a recovery by finishing old moves into the shard, but each move is finished only once. */
const RECOVERY_ATTEMPTS = 4;

/** Each slot needs two reads in each shard. */
const SLOTS_PER_READ = LIMITS.txnOpsMax / 2;

export interface RestoreOptions {
  /** How long a lock that is missing from the copy can still be held. */
  readonly waitMs: number;
  /** Earlier restores according to sources outside the shards, such as the position files. */
  readonly known?: readonly RestoreMark[];
  /** How many restores may have been lost together with the shard's data. */
  readonly restoresForgotten?: number;
  /** A unique id, used in the keys of the new checkpoints. */
  readonly id: string;
  /** The shard has lost all its data and all workers have given it up, so its slots are recreated empty. */
  readonly isLost?: boolean;
  readonly clock: Pick<Clock, 'now' | 'wallMs'>;
  readonly warn?: (message: string) => void;
}

/** False if the shard is empty, in which case it doesn't show which slots it had. */
export async function hasData(store: ShardStore): Promise<boolean> {
  const entry = await store.get(CLUSTER_KEY);
  return entry !== undefined && decodeClusterRecord(entry.value).born;
}

/**
 * @param store the halted shard
 * @param others all other shards of the cluster
 * @param last further changes for the last transaction
 * @returns the number of slots that the shard has now
 * @throws ShardError, ShardChanged, ClockTooFarAhead
 */
export async function acceptRestored(
  store: ShardStore,
  others: readonly ShardStore[],
  options: RestoreOptions,
  last: readonly Change[] = [],
): Promise<number> {
  const halted = await store.get(HALTED_KEY);
  if (halted === undefined) throw new ShardChanged(`shard ${store.name} is not halted any more`);
  for (let attempt = 1; ; attempt++) {
    try {
      // An attempt deletes the checkpoints of the one before, so its own need other keys.
      return await acceptOnce(store, others, { ...options, id: `${options.id}${attempt}` }, halted, last);
    } catch (error) {
      if (!(error instanceof ShardChanged) || attempt === RECOVERY_ATTEMPTS) throw error;
      if ((await store.get(HALTED_KEY))?.modRevision !== halted.modRevision) throw error;
      options.warn?.(`${error.message}; starting again`);
    }
  }
}

async function acceptOnce(
  store: ShardStore,
  others: readonly ShardStore[],
  options: RestoreOptions,
  halted: KeyValue,
  last: readonly Change[],
): Promise<number> {
  const { isLost = false, waitMs } = options;
  const { floor } = await markRestore([store, ...others], options);
  const writer = new PackedWriter(store, { key: HALTED_KEY, modRevision: halted.modRevision });
  const slots = await raiseShard(store, others, floor, options, writer);
  const { reason } = decodeHalted(halted.value);
  const wait = isLost ? { emptyWaitMs: waitMs } : { waitMs };
  await writer.add([{ put: HALTED_KEY, value: encodeRecord({ reason, ...wait }) }, ...last]);
  await writer.flush();
  return slots;
}

/** Raises the counters of the shard's slots, and drops the slots that have left. Returns how many it has now. */
export async function raiseShard(
  store: ShardStore,
  others: readonly ShardStore[],
  floor: number,
  options: Omit<RestoreOptions, 'waitMs'>,
  writer: PackedWriter,
): Promise<number> {
  const { isLost = false } = options;
  // The copy may be that of a release that can't read the new checkpoints.
  await advanceShard(store, 'open');
  const slots = slotsOf(decodeClusterRecord((await store.get(CLUSTER_KEY))!.value));
  if (!isLost) await undoForgottenMoves(store, others, new Set(slots));
  const locate = isLost ? locateLostSlots : locateRestoredSlots;
  const here: SlotLocation[] = [];
  for (let at = 0; at < slots.length; at += SLOTS_PER_READ) {
    const some = slots.slice(at, at + SLOTS_PER_READ);
    for (const location of await locate(store, others, some)) {
      if (location.shard === store.name) here.push(location);
      // A lost shard needs a move record for every slot that is elsewhere. Otherwise an older, unfinished
      // move into the shard could still be finished. A restored shard needs one where such a move is known.
      else if (isLost || location.isArriving || location.record !== undefined)
        await writer.add(leaving(location), {
          key: slotKey(location.slot),
          modRevision: location.modRevision,
        });
    }
  }
  await raise(store, here, floor, options, writer);
  await writer.flush();
  return here.length;
}

/**
 * A worker that finishes a move first copies the move record to the new shard. If the restored shard has
 * forgotten that move, nobody can finish it any more, so the slot has to come back.
 */
async function undoForgottenMoves(
  store: ShardStore,
  others: readonly ShardStore[],
  slots: ReadonlySet<number>,
): Promise<void> {
  for (const target of others) {
    const begun: { slot: number; epoch: number; modRevision: number }[] = [];
    await eachEntry(target, MOVED_PREFIX, {}, ({ key, value, modRevision }) => {
      const { shard, epoch } = decodeMovedRecord(value);
      const slot = Number(key.slice(MOVED_PREFIX.length));
      if (shard === target.name && slots.has(slot)) begun.push({ slot, epoch, modRevision });
    });
    const rest = others.filter((other) => other !== target);
    for (const { slot, epoch, modRevision } of begun) {
      const [known] = await locateSlots(store, rest, [slot]);
      if (known.epoch >= epoch || rest.some(({ name }) => name === known.shard)) continue;
      const { succeeded } = await target.txn({
        compares: [
          { key: movedKey(slot), modRevision },
          { key: slotKey(slot), modRevision: 0 },
        ],
        changes: leaving({ slot, shard: store.name, epoch: epoch + 1 }),
      });
      if (!succeeded) throw new ShardChanged(`slot ${slot} is just moving to shard ${target.name}`);
    }
  }
}

/** Records the restore in all shards, because a restored copy may predate earlier restores. */
export async function markRestore(
  stores: readonly ShardStore[],
  { known = [], restoresForgotten, clock }: Omit<RestoreOptions, 'waitMs'>,
): Promise<NextMark> {
  const copies = await Promise.all(stores.map(readMark));
  const next = nextMark([...known, ...copies.map(({ mark }) => mark)], clock.wallMs(), restoresForgotten);
  for (const [i, store] of stores.entries())
    if (!(await replaceMark(store, copies[i].modRevision, next)))
      throw new ShardChanged('another shard is being restored at the same time');
  return next;
}

/** Raises `ClusterRecord.restore` in all shards of a cluster, and returns it. */
export async function countRestore(stores: readonly ShardStore[], wallMs: number): Promise<number> {
  const entries = (await Promise.all(stores.map((store) => store.get(CLUSTER_KEY)))).map((entry) => entry!);
  const records = entries.map(({ value }) => decodeClusterRecord(value));
  // The copy may predate other restores, which only the clock can tell.
  const restore = Math.max(Math.floor(wallMs) * 1_000, ...records.map((record) => (record.restore ?? 0) + 1));
  for (const [i, store] of stores.entries()) {
    const { succeeded } = await store.txn({
      compares: [{ key: CLUSTER_KEY, modRevision: entries[i].modRevision }],
      changes: [{ put: CLUSTER_KEY, value: encodeRecord({ ...records[i], restore }) }],
    });
    if (!succeeded) throw new ShardChanged(`the cluster record of shard ${store.name} has changed`);
  }
  return restore;
}

/** The changes that record again that a slot has left the shard. It moved after the copy was made. */
export function leaving({ slot, shard, epoch }: Pick<SlotLocation, 'slot' | 'shard' | 'epoch'>): Change[] {
  const moved: MovedRecord = { epoch, shard, term: '', checkpoint: null, pending: false };
  const checkpoints = checkpointsOfSlot(slot);
  return [
    { delete: slotKey(slot) },
    { put: movedKey(slot), value: encodeRecord(moved) },
    { delete: checkpoints, upTo: prefixEnd(checkpoints) },
  ];
}

/** Rewrites the state of these slots with higher counters, and leaves them without an owner. */
async function raise(
  store: ShardStore,
  locations: readonly SlotLocation[],
  floor: number,
  { id, clock, warn }: Omit<RestoreOptions, 'waitMs'>,
  writer: PackedWriter,
): Promise<void> {
  const stored = locations.map(({ slot, record = NEW_SLOT }) => ({ slot, record }));
  const onDamaged: OnDamaged = (key, error) => warn?.(describeDamaged(key, error));
  let next = 0;
  for await (const { slot, taken: before } of loadSlots(store, stored, clock, onDamaged)) {
    const { epoch, modRevision } = locations[next++];
    // Only a wrong clock can give a floor that the counter has already reached.
    slot.counter = slot.counter < floor ? floor : slot.counter + RAISE;
    const chunks = encodeCheckpoint(slot, LIMITS.checkpointChunkBytes, undefined, momentOf(clock));
    const position = { term: id, seq: 0 };
    for (const [chunk, value] of chunks.entries())
      await writer.add([{ put: checkpointKey(slot.number, position, chunk), value }]);
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    const checkpoint = { ...position, chunks: chunks.length, bytes };
    const record: SlotRecord = { epoch, owner: null, next: null, checkpoint, segments: [] };
    const old = before.record.checkpoint;
    const changes: Change[] = [{ put: slotKey(slot.number), value: encodeRecord(record) }];
    if (modRevision === 0) changes.push({ delete: movedKey(slot.number) });
    if (old !== null) {
      const prefix = checkpointPrefix(slot.number, old);
      changes.push({ delete: prefix, upTo: prefixEnd(prefix) });
    }
    await writer.add(changes, { key: slotKey(slot.number), modRevision });
  }
}
