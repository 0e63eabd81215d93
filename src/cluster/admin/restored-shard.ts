/**
 * Makes the data of a halted shard safe to serve, after an operator has confirmed that no newer data
 * exists. The shard is not served in the meantime, so an interrupted run loses nothing and can be started
 * again.
 *
 *   halted ──► count the restore in all shards ──► each slot, by where it is now:
 *     in this shard           its counter is raised above every fencing token it ever issued
 *     arrived after the copy  it is recreated empty, with a raised counter
 *     left after the copy     its old record is deleted, because another shard has the slot
 *   ──► the key `halted` records how long to wait ──► workers serve the shard after that time
 *       (worker/maintenance/older-copy.ts)
 *
 * The upper part of a counter is the number of restores that the cluster has had, and the lower 32 bits
 * keep counting. So a restore raises every counter above all its earlier values, even if the copy
 * predates an earlier restore.
 */
import { recover } from '../../worker/takeover/recovery.ts';
import { LIMITS } from '../../platform/limits.ts';
import { encodeCheckpoint } from '../../lock/journal/checkpoint.ts';
import { type Change, type Compare, newestReader, prefixEnd, type ShardStore } from '../../storage/store.ts';
import {
  checkpointKey,
  checkpointPrefix,
  checkpointsOfSlot,
  CLUSTER_KEY,
  decodeClusterRecord,
  decodeHalted,
  decodeRestores,
  encodeRecord,
  encodeRestores,
  HALTED_KEY,
  movedKey,
  type MovedRecord,
  NEW_SLOT,
  RESTORES_KEY,
  slotKey,
  type SlotRecord,
} from '../../storage/slots/records.ts';
import { slotsOf } from '../../storage/slots/places.ts';
import { locateSlots, type SlotLocation, locateLostSlots } from './slot-locations.ts';

/** How much each restore adds to the counters. A slot never has this many changes between two restores. */
const RAISE = 2 ** 32;
/** Each slot needs two reads in each shard. */
const SLOTS_PER_READ = LIMITS.txnOpsMax / 2;
/** How many slots are loaded into memory at a time. The journals are read once per group. */
const SLOTS_PER_GROUP = 1_024;

/** Another writer changed the shard during the operation. */
export class ShardChanged extends Error {
  override readonly name = 'ShardChanged';
}

export interface RestoreOptions {
  /** How long a lock that is missing from the copy can still be held. */
  readonly waitMs: number;
  /** The number of restores according to sources outside the shards, such as the position files. */
  readonly restoresKnown: number;
  /** How many restores may have been lost together with the shard's data. */
  readonly restoresForgotten?: number;
  /** A unique id, used in the keys of the new checkpoints. */
  readonly id: string;
  /** The shard has lost all its data and all workers have given it up, so its slots are recreated empty. */
  readonly isLost?: boolean;
  now(): number;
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
 * @throws ShardError, ShardChanged
 */
export async function acceptRestored(
  store: ShardStore,
  others: readonly ShardStore[],
  options: RestoreOptions,
  last: readonly Change[] = [],
): Promise<number> {
  const { isLost = false, waitMs } = options;
  const halted = await store.get(HALTED_KEY);
  if (halted === undefined) throw new ShardChanged(`shard ${store.name} is not halted any more`);
  const slots = slotsOf(decodeClusterRecord((await store.get(CLUSTER_KEY))!.value));
  const restores = await countRestore([store, ...others], options);
  const writer = new PackedWriter(store, { key: HALTED_KEY, modRevision: halted.modRevision });
  const here: SlotLocation[] = [];
  for (let at = 0; at < slots.length; at += SLOTS_PER_READ) {
    const some = slots.slice(at, at + SLOTS_PER_READ);
    for (const location of await (isLost ? locateLostSlots : locateSlots)(store, others, some)) {
      if (location.home === store.name) here.push(location);
      // A lost shard needs a move record for every slot that is elsewhere. Otherwise an older, unfinished
      // move into the shard could still be finished.
      else if (isLost || location.record !== undefined) await leave(location, writer);
    }
  }
  for (let at = 0; at < here.length; at += SLOTS_PER_GROUP)
    await raise(store, here.slice(at, at + SLOTS_PER_GROUP), restores, options, writer);
  const { reason } = decodeHalted(halted.value);
  const wait = isLost ? { emptyWaitMs: waitMs } : { waitMs };
  await writer.add([{ put: HALTED_KEY, value: encodeRecord({ reason, ...wait }) }, ...last]);
  await writer.flush();
  return here.length;
}

/** Increments the restore count in all shards, because the restored copy may predate earlier restores. */
async function countRestore(
  stores: readonly ShardStore[],
  { restoresKnown, restoresForgotten = 0 }: RestoreOptions,
): Promise<number> {
  const copies = await Promise.all(stores.map((store) => store.get(RESTORES_KEY)));
  const counts = copies.map((copy) => (copy === undefined ? 0 : decodeRestores(copy.value)));
  const restores = 1 + restoresForgotten + Math.max(restoresKnown, ...counts);
  for (const [i, store] of stores.entries()) {
    const { succeeded } = await store.txn({
      compares: [{ key: RESTORES_KEY, modRevision: copies[i]?.modRevision ?? 0 }],
      changes: [{ put: RESTORES_KEY, value: encodeRestores(restores) }],
    });
    if (!succeeded) throw new ShardChanged('another shard is being restored at the same time');
  }
  return restores;
}

/** Records again that the slot has left this shard. It moved after the copy was made. */
async function leave({ slot, home, epoch, modRevision }: SlotLocation, writer: PackedWriter): Promise<void> {
  const moved: MovedRecord = { epoch, shard: home, term: '', checkpoint: null, pending: false };
  const checkpoints = checkpointsOfSlot(slot);
  await writer.add(
    [
      { delete: slotKey(slot) },
      { put: movedKey(slot), value: encodeRecord(moved) },
      { delete: checkpoints, upTo: prefixEnd(checkpoints) },
    ],
    { key: slotKey(slot), modRevision },
  );
}

/** Rewrites the state of these slots with higher counters, and leaves them without an owner. */
async function raise(
  store: ShardStore,
  locations: readonly SlotLocation[],
  restores: number,
  { id, now }: RestoreOptions,
  writer: PackedWriter,
): Promise<void> {
  const claimed = locations.map(({ slot, record = NEW_SLOT }) => ({ slot, record, direct: false }));
  const recovered = await recover(newestReader(store), claimed, {
    term: '',
    endedKeepMs: LIMITS.idempotencyWindowMs,
    now,
  });
  for (const [i, { slot, claimed: before }] of recovered.entries()) {
    const { epoch, modRevision } = locations[i];
    slot.counter = restores * RAISE + (slot.counter % RAISE);
    const chunks = encodeCheckpoint(slot, LIMITS.checkpointChunkBytes);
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

/** Writes changes in their order, in as few transactions as they fit in, and only while `guard` holds. */
class PackedWriter {
  private readonly store: ShardStore;
  private readonly guard: Compare;
  private compares: Compare[] = [];
  private changes: Change[] = [];
  private bytes = 0;

  constructor(store: ShardStore, guard: Compare) {
    this.store = store;
    this.guard = guard;
  }

  /** Adds changes that must share a transaction, with an optional condition. */
  async add(changes: readonly Change[], compare?: Compare): Promise<void> {
    const bytes = changes.reduce((sum, change) => sum + ('put' in change ? change.value.length : 0) + 100, 0);
    const isFull = this.changes.length + changes.length >= LIMITS.txnOpsMax;
    if (isFull || this.bytes + bytes > LIMITS.commitBytesMax) await this.flush();
    this.changes.push(...changes);
    if (compare !== undefined) this.compares.push(compare);
    this.bytes += bytes;
  }

  async flush(): Promise<void> {
    const { changes } = this;
    if (changes.length === 0) return;
    const compares = [this.guard, ...this.compares];
    const { succeeded } = await this.store.txn({ compares, changes });
    if (!succeeded)
      throw new ShardChanged(`shard ${this.store.name} was changed by another writer during the recovery`);
    this.compares = [];
    this.changes = [];
    this.bytes = 0;
  }
}
