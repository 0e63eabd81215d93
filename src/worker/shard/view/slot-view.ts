/**
 * A worker's copy of the slot records of one shard. It reads them from time to time
 * and watches them in between, unless another worker feeds it (worker/shard/view/feed.ts). The copy may be out of
 * date, which is safe: the transaction that takes a slot compares the revision seen here.
 *
 *   stale ──read──► fresh ──the watch broke, taking a slot failed, or a poll is due──► stale
 *
 * After the first complete read, each read fetches only the records written since, so it does not show
 * deletions. That is enough, because a slot's record is deleted only by a move to another shard, which
 * writes a move record at the same revision. Of a slot record and a move record, the newer one is valid.
 */
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import {
  decodeMovedRecord,
  decodeSlotRecord,
  FOLLOWED_PREFIX,
  MOVED_PREFIX,
  type MovedRecord,
  SLOT_PREFIX,
  type SlotRecord,
} from '../../../storage/slots/records.ts';
import {
  eachChangedAfter,
  prefixEnd,
  type ShardStore,
  type Watch,
  type WatchEvent,
} from '../../../storage/store.ts';

export interface SeenRecord {
  readonly record: SlotRecord;
  readonly modRevision: number;
}

export interface SeenMove {
  readonly record: MovedRecord;
  readonly modRevision: number;
}

/** Receives the changes that the view finds. */
export interface SlotViewListener {
  /** These slots have a new owner or next owner, or have left the shard. */
  ownersChanged(slots: readonly number[]): void;
  /** A key under FOLLOWED_PREFIX was written that is neither a slot record nor a move record. */
  keyWritten(key: string, value: Uint8Array): void;
  /** The view has got these keys from the store, and is about to apply them. */
  received?(events: readonly WatchEvent[]): void;
}

export class SlotView {
  /** The slots of this shard. */
  readonly records = new Map<number, SeenRecord>();
  /** Slots that have moved to other shards. */
  readonly moved = new Map<number, SeenMove>();
  /** The slot whose slot record or move record was written last. */
  newest?: { readonly slot: number; readonly modRevision: number } | undefined;
  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly listener: SlotViewListener;
  private watch: Watch | undefined;
  /** The records are known as of this revision, or newer. */
  private known = 0;
  private readAt = -Infinity;
  /** When the last read began, or the watch last delivered events. */
  private heardAt = -Infinity;
  /** How often the copy was distrusted, in all and before the last successful read began. */
  private doubts = 0;
  private settledDoubts = 0;
  private fed = false;
  private closed = false;

  constructor(store: ShardStore, clock: Clock, listener: SlotViewListener) {
    this.store = store;
    this.clock = clock;
    this.listener = listener;
  }

  get revision(): number {
    return this.known;
  }

  get isFed(): boolean {
    return this.fed;
  }

  /** The time since the store last showed that the copy is current. */
  get silentMs(): number {
    return this.clock.now() - this.heardAt;
  }

  get isStale(): boolean {
    if (this.doubts > this.settledDoubts) return true;
    if (this.fed) return false;
    if (this.watch === undefined) return true;
    const now = this.clock.now();
    return now - this.heardAt > LIMITS.recordPollMs || now - this.readAt > LIMITS.recordPollWatchedMs;
  }

  /** Returns the owner of each slot. */
  slotOwners(): (string | null)[] {
    return Array.from(this.records.values(), ({ record }) => record.owner);
  }

  /** Makes the copy stale, because it may be wrong. */
  distrust(): void {
    this.doubts++;
  }

  /** Call this with the revision of a linearizable read. If nothing was written, no poll is needed. */
  storeIsAt(revision: number): void {
    if (revision !== this.known) return;
    this.readAt = this.clock.now();
    this.heardAt = this.readAt;
  }

  /** Switches between the own watch and a feed. The next read closes the gap between the two. */
  setFed(fed: boolean): void {
    this.fed = fed;
    this.unwatch();
    this.distrust();
  }

  /** The feed has passed on all keys up to `revision`, so no read needs to fetch them. */
  fedUpTo(revision: number): void {
    if (!this.isStale) this.known = Math.max(this.known, revision);
  }

  /** Drops the copy: the next read fetches all records. */
  forget(): void {
    this.unwatch();
    this.records.clear();
    this.moved.clear();
    this.newest = undefined;
    this.known = 0;
  }

  /** Reads the records written since the last read. The pages are not one snapshot. @throws ShardError */
  async read(): Promise<void> {
    const readAt = this.clock.now();
    const { doubts } = this;
    const entries: WatchEvent[] = [];
    // Records written while later pages are read come with the watch, and with the next read.
    const revision = await eachChangedAfter(this.store, FOLLOWED_PREFIX, this.known, (one) =>
      entries.push(one),
    );
    if (entries.length > 0) this.receive(entries);
    this.known = revision;
    this.settledDoubts = doubts;
    this.readAt = readAt;
    this.heardAt = readAt;
    if (!this.closed && !this.fed) this.watch ??= this.open(revision);
  }

  /** Adds keys under FOLLOWED_PREFIX. They may arrive twice, and in any order. */
  apply(events: readonly WatchEvent[]): void {
    const changed: number[] = [];
    for (const { key, value, modRevision } of events) {
      if (value !== undefined) this.decodeAndSet(key, value, modRevision, changed);
    }
    this.report(changed);
  }

  /** Adds slot records that this worker wrote at `modRevision`. */
  recordsWritten(records: Iterable<{ slot: number; record: SlotRecord }>, modRevision: number): void {
    const changed: number[] = [];
    for (const { slot, record } of records) this.set(slot, record, modRevision, changed);
    this.report(changed);
  }

  /** Adds move records that this worker wrote at `modRevision`. */
  movesWritten(moves: Iterable<{ slot: number; record: MovedRecord }>, modRevision: number): void {
    const changed: number[] = [];
    for (const { slot, record } of moves) this.setMoved(slot, record, modRevision, changed);
    this.report(changed);
  }

  close(): void {
    this.closed = true;
    this.unwatch();
  }

  private unwatch(): void {
    this.watch?.close();
    this.watch = undefined;
  }

  private open(revision: number): Watch {
    const watch: Watch = this.store.watch(
      FOLLOWED_PREFIX,
      prefixEnd(FOLLOWED_PREFIX),
      revision,
      (events) => this.receive(events),
      () => {
        if (this.watch === watch) this.watch = undefined;
      },
    );
    return watch;
  }

  private receive(events: readonly WatchEvent[]): void {
    this.heardAt = this.clock.now();
    this.listener.received?.(events);
    this.apply(events);
  }

  private decodeAndSet(key: string, value: Uint8Array, modRevision: number, changed: number[]): void {
    if (key.startsWith(SLOT_PREFIX)) {
      const slot = Number(key.slice(SLOT_PREFIX.length));
      if ((this.records.get(slot)?.modRevision ?? 0) < modRevision)
        this.set(slot, decodeSlotRecord(value), modRevision, changed);
    } else if (key.startsWith(MOVED_PREFIX)) {
      this.setMoved(Number(key.slice(MOVED_PREFIX.length)), decodeMovedRecord(value), modRevision, changed);
    } else this.listener.keyWritten(key, value);
  }

  private set(slot: number, record: SlotRecord, modRevision: number, changed: number[]): void {
    const before = this.records.get(slot);
    const movedAt = this.moved.get(slot)?.modRevision ?? 0;
    if ((before !== undefined && before.modRevision >= modRevision) || movedAt >= modRevision) return;
    this.records.set(slot, { record, modRevision });
    if (modRevision > (this.newest?.modRevision ?? 0)) this.newest = { slot, modRevision };
    this.moved.delete(slot);
    const { owner, next, epoch } = before?.record ?? {};
    // A different epoch means that the slot was in another shard in between.
    if (owner !== record.owner || next !== record.next || epoch !== record.epoch) changed.push(slot);
  }

  private setMoved(slot: number, record: MovedRecord, modRevision: number, changed: number[]): void {
    const recordAt = this.records.get(slot)?.modRevision ?? 0;
    const movedAt = this.moved.get(slot)?.modRevision ?? 0;
    if (recordAt > modRevision || movedAt >= modRevision) return;
    this.moved.set(slot, { record, modRevision });
    if (modRevision > (this.newest?.modRevision ?? 0)) this.newest = { slot, modRevision };
    if (this.records.delete(slot)) changed.push(slot);
  }

  private report(changed: readonly number[]): void {
    if (changed.length > 0) this.listener.ownersChanged(changed);
  }
}
