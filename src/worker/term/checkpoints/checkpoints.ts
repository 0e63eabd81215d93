/**
 * Keeps the journal of a term short: writes checkpoints of slots, those with the
 * oldest effects first, and deletes journal entries that no slot needs. All of
 * these changes are part of normal commits.
 *
 *   effect on a slot ──► the slot is dirty, and queued with the seq of the entry
 *   the first dirty slot is due (journal-budget.ts) ──► a checkpoint of that slot:
 *     its state at this entry is encoded in chunks. The commit with the last chunk
 *     also changes the slot record: it names the checkpoint, and no longer the
 *     journal before it
 *   entries older than all dirty slots ──► deleted
 *
 * Three kinds of slots take priority over dirty ones, in this order:
 *
 * 1. Slots that arrive from another shard. The commit with the last chunk also creates the
 *    slot's record here. For a small slot that is the next commit, so the worker serves it
 *    at once: all its effects are in that commit or later ones.
 * 2. Slots that are handed over. They stay frozen, and the commit with the last chunk names
 *    the new owner in the record. For a move to another shard, that commit deletes the
 *    record and writes the slot's new location.
 * 3. Slots that were taken over, however short the journal is: the journals of dead terms
 *    must be kept until no record refers to them. They wait until the takeover is over, because
 *    their checkpoints would compete with it for the worker and the store. Then they are paced by size.
 */
import { encodeCheckpoint } from '../../../lock/journal/checkpoint.ts';
import { type Clock, momentOf } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import {
  checkpointKey,
  checkpointPrefix,
  encodeRecord,
  journalKey,
  movedKey,
  slotKey,
  type CheckpointRef,
  type MovedRecord,
  type Position,
  type SlotRecord,
} from '../../../storage/slots/records.ts';
import { type Change, prefixEnd } from '../../../storage/store.ts';
import type { OwnedSlot } from '../owned-slot.ts';
import { ChunkBuffers } from './chunk-buffers.ts';
import { GroupCheckpoints } from './group-checkpoints.ts';
import { JournalBudget, type Space } from './journal-budget.ts';
import { SlotContract } from './slot-contract.ts';

/**
 * A slot needs up to four changes (chunk, record, its deletion, deletion of old chunks); a commit
 * has at most txnOpsMax.
 */
const CHANGES_MAX = 96;
/** This many slots from other shards always fit into the next commit. */
const ARRIVED_MAX = CHANGES_MAX / 4;
/** Upper bounds of what a chunk, and a record with its deletions, add to a commit besides their values. */
const CHUNK_OVERHEAD_BYTES = 100;
const RECORD_OVERHEAD_BYTES = 250;
/** No checkpoint begins in the rest of a commit, so that small ones seldom have to wait for the next. */
const SHARE_MAX = 7 / 8;

/** A slot that is handed over to the term `next`. */
export interface Leaving {
  readonly owned: OwnedSlot;
  readonly next: string;
  /** The shard of that term, if it is another one: the slot moves there. */
  readonly toShard?: string;
}

/** The slots whose owner changes with the planned commit. */
export interface Changing {
  /** After the commit, their records name another term or are deleted. */
  readonly left: OwnedSlot[];
  /** Slots from another shard whose records this commit creates. */
  readonly arrived: OwnedSlot[];
}

/** A checkpoint that is being written. Without `next` the slot stays. */
interface Writing extends Partial<Leaving> {
  readonly owned: OwnedSlot;
  /** The slot comes from another shard and has no record here yet. */
  readonly arrives?: true;
  readonly position: Position;
  /** The first journal entry that the slot needs until its record names this checkpoint. */
  readonly neededFrom: number;
  readonly chunks: Uint8Array[];
  readonly counter: number;
  readonly begunAt: number;
  chunksPut: number;
}

/** A slot that comes from another shard, and its checkpoint. */
interface Arriving {
  readonly owned: OwnedSlot;
  readonly chunks: readonly Uint8Array[];
}

export class Checkpoints {
  readonly contract: SlotContract;
  private readonly term: string;
  private readonly clock: Pick<Clock, 'now' | 'wallMs'>;
  private readonly space: Space;
  private readonly budget: JournalBudget;
  private readonly buffers = new ChunkBuffers();
  private readonly groups: GroupCheckpoints;
  private readonly nextLeaving: () => Leaving | undefined;
  /** Dirty slots, those with the oldest effects first. */
  private readonly dirty = new Set<OwnedSlot>();
  /** Slots that were taken over, and whose records still name other terms. */
  private inherited: OwnedSlot[] = [];
  /** When the next of their checkpoints may begin (monotonic ms). */
  private inheritedDueAt = 0;
  private writing: Writing | undefined;
  /** Slots from other shards that are served already: the next commit creates their records. */
  private arrived: Arriving[] = [];
  private arrivedBytes = 0;
  /** Slots from other shards that are too large for a single commit. */
  private readonly arriving: Arriving[] = [];
  /** Bytes of all journal entries of the term. */
  private written = 0;
  private lastSeq = 0;
  /**
   * Entries before `deletedTo` are deleted, and no slot needs those before `unneededTo`.
   * `searchedAtBytes` is the value of `written` when `unneededTo` was computed.
   */
  private deletedTo = 1;
  private unneededTo = 1;
  private searchedAtBytes = 0;

  /**
   * @param nextLeaving freezes the next slot that is to be handed over: after that, nothing changes it
   */
  constructor(
    term: string,
    space: Space,
    nextLeaving: () => Leaving | undefined,
    clock: Pick<Clock, 'now' | 'wallMs'>,
  ) {
    this.clock = clock;
    this.term = term;
    this.contract = new SlotContract(term);
    this.space = space;
    this.budget = new JournalBudget(space);
    this.groups = new GroupCheckpoints(term, space, this.buffers, clock);
    this.nextLeaving = nextLeaving;
  }

  /** The worker serves this slot from now on. */
  add(owned: OwnedSlot, now: number): void {
    this.contract.served(owned);
    this.budget.setSize(owned.slot.number, owned.checkpointBytes, 0);
    if (owned.record.segments.every((segment) => segment.term === this.term)) return;
    owned.inherited = true;
    this.inherited.push(owned);
    this.inheritedDueAt = now + LIMITS.takeoverQuietMs;
  }

  /**
   * The slot comes from another shard. Returns true when the next commit will create its
   * record, so that the worker can serve it at once. If not, the worker serves it as soon as the
   * record is planned.
   */
  arrive(owned: OwnedSlot, chunks: readonly Uint8Array[]): boolean {
    const bytes = this.arrivedBytes + bytesOf(chunks);
    const fits = bytes <= LIMITS.arrivedBytesMax && this.arrived.length < ARRIVED_MAX;
    if (fits) this.arrivedBytes = bytes;
    owned.lacksRecord = fits;
    (fits ? this.arrived : this.arriving).push({ owned, chunks });
    return fits;
  }

  /** True while the slot comes from another shard and its record is not planned yet. */
  isArriving(slot: number): boolean {
    const isIt = ({ owned }: Pick<Arriving, 'owned'>): boolean => owned.slot.number === slot;
    return this.arriving.some(isIt) || (this.writing?.arrives === true && isIt(this.writing));
  }

  /** An effect of the slot was added to the journal entry `seq`. */
  markDirty(owned: OwnedSlot, seq: number): void {
    if (owned.dirtySince !== 0) return;
    this.contract.check(owned, 'decided');
    owned.dirtySince = seq;
    owned.slot.setClean(false);
    owned.dirtyAtBytes = this.written;
    this.dirty.add(owned);
    this.groups.add(owned.slot);
  }

  /** True when a commit should be made only for checkpoints. */
  isUrgent(now: number): boolean {
    if (this.space.state === 'tight') return this.writing !== undefined;
    if (this.writing !== undefined || (this.inherited.length > 0 && now >= this.inheritedDueAt)) return true;
    if (this.space.state === 'low') return this.dirty.size > 0 || this.deletedTo < this.unneededTo;
    // A term that has given its slots away may never commit an op again. Checkpoints and deletions each lag
    // by up to a step.
    const entriesMax = this.budget.entriesMax(now) + 2 * LIMITS.journalStepEntries;
    return this.space.state === 'enough' && this.lastSeq - this.deletedTo > entriesMax;
  }

  /** True while a slot needs a commit soon: it comes from another shard, or is handed over only in part. */
  get isSlotWaiting(): boolean {
    if (this.arrived.length > 0 || this.arriving.length > 0) return true;
    return this.writing !== undefined && isUnserved(this.writing);
  }

  /** Number of slots whose records still name other terms. */
  get inheritedLeft(): number {
    return this.inherited.length;
  }

  /**
   * Returns the changes to commit together with the journal entry `seq`, which is
   * `entryBytes` long and whose effects are in the slots already. Adds the slots
   * whose owner changes with this commit to `changing`. Call once per entry.
   *
   * @param spareBytes how many more bytes the commit can carry. The slots that have arrived, or else one
   *   chunk, are added in any case; the limits leave space for them
   */
  plan(seq: number, entryBytes: number, spareBytes: number, now: number, changing: Changing): Change[] {
    this.written += entryBytes;
    this.space.unmeasuredBytes += entryBytes;
    this.lastSeq = seq;
    this.budget.beginCommit(now);
    this.buffers.beginCommit(seq);
    const changes: Change[] = [];
    const { arrived, writing: continued } = this;
    const chunkBytes = Math.min(LIMITS.checkpointChunkBytes, Math.max(LIMITS.commitPartBytesMin, spareBytes));
    let bytesLeft = spareBytes - this.putArrived(seq, now, changes, changing);
    let share = Math.min(SHARE_MAX * bytesLeft, Math.max(LIMITS.checkpointShareBytes, entryBytes));
    while (changes.length < CHANGES_MAX) {
      // The slot of a continued checkpoint may be due again, but a commit can write its record only once.
      if (share > 0 && continued === undefined) this.writing ??= this.beginNext(seq, now, chunkBytes);
      const { writing } = this;
      // If nobody serves the slot meanwhile, its chunks may fill the whole commit.
      if (writing === undefined || (share <= 0 && !isUnserved(writing))) break;
      if (changes.length > 0 && (writing.chunks.at(writing.chunksPut)?.length ?? 0) > bytesLeft) break;
      const bytes = this.putNext(writing, changes, changing);
      if (isWritten(writing)) this.writing = undefined;
      share -= bytes;
      bytesLeft -= bytes;
    }
    if (this.writing !== undefined && continued === undefined) this.buffers.detach(this.writing.chunks);
    // The arrived slots could not leave again before this point, because a commit may change a record only
    // once.
    for (const { owned } of arrived) owned.lacksRecord = false;
    const group = this.writing
      ? undefined
      : this.groups.plan(seq, this.written, bytesLeft - CHUNK_OVERHEAD_BYTES, now);
    if (group !== undefined) changes.push(group);
    this.truncate(seq, changes);
    return changes;
  }

  /** Creates the records of the slots that are served without one. Returns their size in bytes. */
  private putArrived(seq: number, now: number, changes: Change[], changing: Changing): number {
    let bytes = 0;
    for (const slot of this.arrived) {
      const writing = this.beginArriving(slot, seq, now);
      do bytes += this.putNext(writing, changes, changing);
      while (!isWritten(writing));
    }
    this.arrived = [];
    this.arrivedBytes = 0;
    return bytes;
  }

  private beginArriving({ owned, chunks }: Arriving, seq: number, now: number): Writing {
    return {
      owned,
      arrives: true,
      position: { term: this.term, seq },
      neededFrom: seq,
      chunks: [...chunks],
      counter: owned.checkpointCounter,
      begunAt: now,
      chunksPut: 0,
    };
  }

  private beginNext(seq: number, now: number, chunkBytes: number): Writing | undefined {
    const arriving = this.arriving.shift();
    if (arriving !== undefined) return this.beginArriving(arriving, seq, now);
    const leaving = this.nextLeaving();
    if (leaving === undefined && this.space.state === 'tight') return undefined;
    const owned = leaving?.owned ?? this.nextInherited(now) ?? this.nextDirty(seq, now);
    if (owned === undefined) return undefined;
    this.contract.check(owned, 'checkpointed');
    if (leaving !== undefined) this.contract.left(owned);
    const { counter, claims } = owned.slot;
    const neededFrom = owned.dirtySince || seq;
    owned.dirtySince = 0;
    this.dirty.delete(owned);
    owned.slot.setClean(true);
    this.groups.remove(owned.slot);
    owned.slot.forgetEnded(now);
    // A slot that is handed over needs a checkpoint with the remaining times, if it has a claim or a firing.
    // Another shard needs one in any case.
    const hasTimes = claims.count > 0 || owned.slot.jobBytes > 0;
    const isCurrent = counter === owned.checkpointCounter && (leaving === undefined || !hasTimes);
    const kept = isCurrent && (leaving?.toShard === undefined || counter === 0);
    const handOverAt = leaving === undefined ? undefined : now;
    const chunks = kept
      ? []
      : encodeCheckpoint(owned.slot, chunkBytes, handOverAt, momentOf(this.clock), this.buffers.copy);
    if (leaving?.toShard !== undefined) this.buffers.detach(chunks);
    const position = { term: this.term, seq };
    return { ...leaving, owned, position, neededFrom, chunks, counter, begunAt: now, chunksPut: 0 };
  }

  private nextInherited(now: number): OwnedSlot | undefined {
    if (now < this.inheritedDueAt) return undefined;
    for (;;) {
      const owned = this.inherited.pop();
      if (owned === undefined) return undefined;
      if (!owned.inherited) continue;
      const bytes = owned.slot.counter === owned.checkpointCounter ? 0 : owned.slot.sizeBytes;
      const from = Math.max(this.inheritedDueAt, now - LIMITS.workerTickMs);
      this.inheritedDueAt = from + bytes / LIMITS.inheritedBytesPerMs;
      return owned;
    }
  }

  private nextDirty(seq: number, now: number): OwnedSlot | undefined {
    const head = this.oldestDirty;
    if (head === undefined) return undefined;
    // The commit creates its record, and can't write it a second time. The other dirty slots are no older.
    if (head.lacksRecord) return undefined;
    const entries = seq - (seq % LIMITS.journalStepEntries) - head.dirtySince;
    const bytes = this.written - head.dirtyAtBytes;
    return this.budget.admit(bytes, entries, this.groups.coverJournal, now) ? head : undefined;
  }

  private get oldestDirty(): OwnedSlot | undefined {
    return this.dirty.values().next().value;
  }

  /**
   * Adds the next chunk to `changes`, and the slot's record with the last one. Returns their size
   * in bytes.
   */
  private putNext(writing: Writing, changes: Change[], { left, arrived }: Changing): number {
    const { owned, position, chunks } = writing;
    let bytes = 0;
    if (writing.chunksPut < chunks.length) {
      const value = chunks[writing.chunksPut];
      changes.push({
        put: checkpointKey(owned.slot.number, position, writing.chunksPut),
        value,
        unwatched: true,
      });
      bytes += value.length + CHUNK_OVERHEAD_BYTES;
      writing.chunksPut++;
    }
    if (writing.chunksPut < chunks.length) return bytes;
    const { number } = owned.slot;
    const old = owned.record.checkpoint;
    let value: Uint8Array;
    if (writing.toShard === undefined) {
      owned.record = this.recordAfter(writing);
      value = encodeRecord(owned.record);
      changes.push({ put: slotKey(number), value });
      if (writing.arrives) changes.push({ delete: movedKey(number) });
    } else {
      const record = movedRecordOf(writing, writing.toShard);
      owned.moving = { slot: number, record, chunks, frozenAt: writing.begunAt };
      value = encodeRecord(record);
      changes.push({ delete: slotKey(number) }, { put: movedKey(number), value });
    }
    if (old !== null && chunks.length > 0) {
      const prefix = checkpointPrefix(number, old);
      changes.push({ delete: prefix, upTo: prefixEnd(prefix), unwatched: true });
    }
    this.account(writing);
    if (writing.next !== undefined) left.push(owned);
    if (writing.arrives && !owned.lacksRecord) arrived.push(owned);
    return bytes + value.length + RECORD_OVERHEAD_BYTES;
  }

  private recordAfter(writing: Writing): SlotRecord {
    const { owned, next, position, chunks, arrives } = writing;
    const checkpoint = chunks.length === 0 ? owned.record.checkpoint : refOf(writing);
    if (next !== undefined) return { ...owned.record, owner: null, next, checkpoint, segments: [] };
    // The entry of this commit may have effects that are not in the checkpoint of a slot that has just
    // arrived.
    const from = arrives ? position.seq : position.seq + 1;
    return { ...owned.record, checkpoint, segments: [{ term: this.term, from, to: null }] };
  }

  private account(writing: Writing): void {
    const { owned, chunks } = writing;
    owned.inherited = false;
    owned.checkpointCounter = writing.counter;
    if (chunks.length > 0) owned.checkpointBytes = bytesOf(chunks);
    if (writing.next !== undefined) this.budget.remove(owned.slot.number, writing.begunAt);
    else this.budget.setSize(owned.slot.number, owned.checkpointBytes, owned.slot.endedBytes);
  }

  /** Deletes journal entries that no slot needs, a few with each commit. */
  private truncate(seq: number, changes: Change[]): void {
    const isLow = this.space.state === 'low';
    const isStep = seq % LIMITS.journalStepEntries === 0;
    if (isLow || isStep || this.written - this.searchedAtBytes >= LIMITS.journalTrimBytes)
      this.findUnneeded(seq);
    const to = isLow
      ? this.unneededTo
      : Math.min(this.unneededTo, this.deletedTo + LIMITS.journalTrimEntries);
    if (to <= this.deletedTo) return;
    changes.push({
      delete: journalKey(this.term, this.deletedTo),
      upTo: journalKey(this.term, to),
      unwatched: true,
    });
    this.deletedTo = to;
  }

  /**
   * Dirty slots need their entries, and so does one whose checkpoint is being written. The entry
   * `seq` stays.
   */
  private findUnneeded(seq: number): void {
    this.searchedAtBytes = this.written;
    this.unneededTo = Math.min(this.writing?.neededFrom ?? seq, this.oldestDirty?.dirtySince ?? seq);
  }
}

/** Call only after `putNext`, because the slot's record is written with the last chunk. */
function isWritten({ chunksPut, chunks }: Writing): boolean {
  return chunksPut === chunks.length;
}

/** True if the slot is unavailable until its checkpoint is written. */
function isUnserved({ next, arrives }: Writing): boolean {
  return arrives || next !== undefined;
}

function refOf({ position, chunks }: Writing): CheckpointRef {
  return { ...position, chunks: chunks.length, bytes: bytesOf(chunks) };
}

function movedRecordOf(writing: Writing, shard: string): MovedRecord {
  const { owned, next, chunks } = writing;
  const checkpoint = chunks.length === 0 ? null : refOf(writing);
  return { epoch: owned.record.epoch + 1, shard, term: next!, checkpoint, pending: true };
}

function bytesOf(chunks: readonly Uint8Array[]): number {
  return chunks.reduce((sum, chunk) => sum + chunk.length, 0);
}
