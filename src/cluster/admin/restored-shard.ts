/**
 * Makes the data of a halted shard safe to serve, after an operator has said that there is no
 * newer one. Nobody serves the shard meanwhile, and nothing is lost if this ends halfway: it
 * can be done again.
 *
 *   halted ──► count the restore in all shards ──► each slot, by where it is now:
 *     in this shard      its counter is raised: above all fencing tokens that it ever gave
 *     came after the copy   created again, empty, with a raised counter
 *     left after the copy   its old record is deleted: another shard has the slot
 *   ──► the key `halted` says how long to wait ──► workers serve the shard after that time
 *       (worker/maintenance/older-copy.ts)
 *
 * The upper part of a counter is the number of restores that the cluster has had, the lower
 * 32 bits count on. So a restore makes every counter higher than any was before, also if the
 * copy is from before an earlier restore.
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
import { place, type Placed, placeLost } from './slot-places.ts';

/** Distance of the counters before and after a restore. A slot never has so many changes between two restores. */
const RAISE = 2 ** 32;
/** Each slot needs two reads in each shard. */
const SLOTS_A_READ = LIMITS.txnOpsMax / 2;
/** Slots whose state is in memory at the same time. Their journals are read once for each group. */
const SLOTS_A_GROUP = 1_024;

/** Somebody else has changed the shard meanwhile. */
export class ShardChanged extends Error {
  override readonly name = 'ShardChanged';
}

export interface RestoreOptions {
  /** How long a lock can still be held that the copy does not know. */
  readonly waitMs: number;
  /** How many restores others than the shards remember. */
  readonly restoresKnown: number;
  /** How many restores may have been forgotten with the shard. */
  readonly restoresForgotten?: number;
  /** Unique: names the checkpoints that are written. */
  readonly id: string;
  /** The shard has lost everything, and no worker has anything of it any more: its slots are made anew, empty. */
  readonly isLost?: boolean;
  now(): number;
}

/** False if the shard is empty: nobody would know which slots it had. */
export async function hasData(store: ShardStore): Promise<boolean> {
  const entry = await store.get(CLUSTER_KEY);
  return entry !== undefined && decodeClusterRecord(entry.value).born;
}

/**
 * @param store the halted shard
 * @param others all other shards of the cluster
 * @param last what is to be written in the last transaction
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
  const here: Placed[] = [];
  for (let at = 0; at < slots.length; at += SLOTS_A_READ) {
    const some = slots.slice(at, at + SLOTS_A_READ);
    for (const placed of await (isLost ? placeLost : place)(store, others, some)) {
      if (placed.home === store.name) here.push(placed);
      // A lost shard needs the note of every slot: a move into it may be unfinished that was older.
      else if (isLost || placed.record !== undefined) await leave(placed, writer);
    }
  }
  for (let at = 0; at < here.length; at += SLOTS_A_GROUP)
    await raise(store, here.slice(at, at + SLOTS_A_GROUP), restores, options, writer);
  const { reason } = decodeHalted(halted.value);
  const wait = isLost ? { emptyWaitMs: waitMs } : { waitMs };
  await writer.add([{ put: HALTED_KEY, value: encodeRecord({ reason, ...wait }) }, ...last]);
  await writer.flush();
  return here.length;
}

/** Counts one more restore in all shards, because a copy of this one may not know of the earlier ones. */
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

/** The slot went to another shard after the copy was made: this shard gives it up once more. */
async function leave({ slot, home, epoch, modRevision }: Placed, writer: PackedWriter): Promise<void> {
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

/** Writes the state of these slots anew, with higher counters. No term owns them then. */
async function raise(
  store: ShardStore,
  placed: readonly Placed[],
  restores: number,
  { id, now }: RestoreOptions,
  writer: PackedWriter,
): Promise<void> {
  const claimed = placed.map(({ slot, record = NEW_SLOT }) => ({ slot, record, direct: false }));
  const recovered = await recover(newestReader(store), claimed, {
    term: '',
    endedKeepMs: LIMITS.idempotencyWindowMs,
    now,
  });
  for (const [i, { slot, claimed: before }] of recovered.entries()) {
    const { epoch, modRevision } = placed[i];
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

  /** Takes changes that belong together, and what must hold for them. */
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
    if (!succeeded) throw new ShardChanged(`shard ${this.store.name} was changed at the same time`);
    this.compares = [];
    this.changes = [];
    this.bytes = 0;
  }
}
