/**
 * Follows the audit trail and delivers its events to one sink: those of all shards to this process's audit log, or
 * a share of one shard to Kafka.
 *
 *   read ─► chain ─► deliver ─► settle ─► pause ─┐
 *    ▲                  └─ on failure: retry     │
 *    └───────────────────────────────────────────┘
 *
 * The first three steps overlap: while one group is delivered, the next is chained and a further page is read.
 * Only committed entries are read, and no lock operation waits for the follower. While delivery fails, the
 * shards keep the entries, up to a limit (backlog.ts).
 *
 * A slot that has moved has entries in two shards. Missing records may therefore be in another shard that was
 * read before they were committed, so all other shards are followed up to the present before a gap is reported.
 */
import { type Clock, sleep } from '../platform/clock.ts';
import { LIMITS } from '../platform/limits.ts';
import { nextBackoffMs } from '../platform/backoff.ts';
import { decodeSlotRecord, slotKey } from '../storage/slots/records.ts';
import { type KeyValue, ShardError, type ShardStore } from '../storage/store.ts';
import { type Bookmark, bookmarkOf, type Position, positionIn } from '../storage/trail/readers.ts';
import { JournalError } from '../lock/journal/codec.ts';
import { Chain, type ChainIdentity, type EventConsumer, type SlotFilter, timeOf } from './chain.ts';
import type { Head } from './heads.ts';
import { Outbox } from './outbox.ts';
import type { Stage } from './stage.ts';

/** Copies each event into a buffer of its own, and calls `takeProgress` to learn what those events cover. */
export interface Sink extends EventConsumer {
  /** Undefined if the sink wants all slots. */
  readonly filter?: SlotFilter;
  /**
   * Ends a group of events, and returns the call that delivers it. That call is made once the previous group has
   * been delivered, and is retried until it succeeds.
   */
  endGroup(): () => Promise<void>;
  /** Called whenever the follower has caught up and all groups have been delivered. */
  settle(): Promise<void>;
}

/** How far the trail has been turned into events. */
export interface Progress extends Bookmark {
  readonly heads: ReadonlyMap<number, Head>;
}

interface Source {
  readonly outbox: Outbox;
  /** The entries up to this position, and no others, have been added to the chain. */
  position: Position;
  /** Entries that were read but not added yet, oldest last. */
  waiting: KeyValue[];
  /** The history that the waiting entries belong to. */
  history: string | undefined;
  /** The revisions up to which the other shards may have predecessors of the waiting entries. */
  targets: Map<Source, number> | undefined;
  /** It is not tried again before the next pass. */
  hasFailed: boolean;
  /** Wall-clock times: of the last refresh, and before which all entries have been added. */
  refreshedMs: number;
  addedMs: number;
  /** The shard was removed. The source is dropped once it is fully read or unreadable. */
  isLeaving: boolean;
}

export const UNDELIVERED = 'the audit trail cannot be delivered; the shards keep it';

const RETRY_MS_MAX = 5_000;

export class Follower {
  private sources: readonly Source[];
  private readonly chain: Chain;
  private readonly sink: Sink;
  private readonly clock: Clock;
  private readonly stage: Stage;
  /** The group that is being chained: the size of its entries, and the time of the oldest. */
  private group = { bytes: 0, oldestMs: Infinity };
  private delivering: Promise<void> = Promise.resolve();
  private stopped = false;
  private running: Promise<void> = Promise.resolve();
  private next: Promise<void> | undefined;
  private endPause: (() => void) | undefined;

  constructor(
    stores: readonly ShardStore[],
    identity: ChainIdentity,
    start: Progress,
    sink: Sink,
    clock: Clock,
    stage: Stage,
  ) {
    this.chain = new Chain(identity, start.heads, sink.filter);
    this.sink = sink;
    this.clock = clock;
    this.stage = stage;
    this.sources = stores.map((store) => this.newSource(store, positionIn(start, store.name)));
  }

  /** Called when shards are added or removed. A new shard with an old name is another store. */
  setStores(stores: readonly ShardStore[]): void {
    for (const source of this.sources) source.isLeaving = !stores.includes(source.outbox.store);
    const added = stores.filter((store) => !this.sources.some(({ outbox }) => outbox.store === store));
    this.sources = [...this.sources, ...added.map((store) => this.newSource(store, { revision: 0 }))];
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      const dueAt = this.clock.now() + LIMITS.trailPollMs;
      try {
        await this.catchUp();
        this.stage.succeeded('follow');
      } catch (error) {
        if (!this.stopped) this.stage.failed('follow', 'following the audit trail failed; retrying', error);
      }
      // A full pause after a long pass would make the next pass longer still.
      await this.pause(Math.max(0, dueAt - this.clock.now()));
    }
  }

  /** Delivers what has been committed, if that is possible in time, and ends `run`. */
  async stop(): Promise<void> {
    await this.waitFor(this.catchUp(), LIMITS.auditStopMs / 2);
    await this.halt();
  }

  /** Delivers only the events that have been chained, if that is possible in time, and ends `run`. */
  async halt(): Promise<void> {
    this.stopped = true;
    this.endPause?.();
    await this.waitFor(this.running, LIMITS.auditStopMs / 4);
  }

  /** Resolves when everything that was committed before this call has been delivered. */
  catchUp(): Promise<void> {
    const begin = (): Promise<void> => {
      this.next = undefined;
      this.running = this.deliverAll();
      return this.running;
    };
    this.next ??= this.running.then(begin, begin);
    return this.next;
  }

  /** Returns the heads that have changed since the last call, and the positions that match them. */
  takeProgress(): Progress {
    const kept = this.sources.filter(({ isLeaving }) => !isLeaving);
    const bookmark = bookmarkOf(kept.map(({ outbox, position }) => [outbox.store.name, position]));
    return { ...bookmark, heads: this.chain.takeChanged() };
  }

  private newSource(store: ShardStore, position: Position): Source {
    const now = this.clock.wallMs();
    return {
      outbox: new Outbox(store, position),
      position,
      waiting: [],
      history: undefined,
      targets: undefined,
      hasFailed: false,
      refreshedMs: now,
      addedMs: now,
      isLeaving: false,
    };
  }

  private async waitFor(work: Promise<void>, limitMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = this.clock.after(limitMs, resolve);
      void work.catch(() => undefined).then(() => (timer.cancel(), resolve()));
    });
  }

  private async pause(ms: number): Promise<void> {
    if (this.stopped) return;
    await new Promise<void>((resolve) => {
      const timer = this.clock.after(ms, resolve);
      this.endPause = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  /**
   * Delivers up to each shard's current revision. Chasing later commits would never end under load, and would
   * deliver ever smaller groups.
   */
  private async deliverAll(): Promise<void> {
    if (this.stopped) return;
    for (const source of this.sources) source.hasFailed = false;
    await Promise.all(this.sources.map((source) => this.refresh(source)));
    // Each shard is read once even without a new revision, to notice a change of its history.
    let unread = this.sources.filter(({ hasFailed, waiting }) => !hasFailed && waiting.length === 0);
    for (let hasAdded = true; (hasAdded || unread.length > 0) && !this.stopped;) {
      await Promise.all(unread.map((source) => this.read(source)));
      hasAdded = false;
      for (const source of this.sources) if (await this.addEntries(source)) hasAdded = true;
      unread = this.sources.filter(
        ({ hasFailed, waiting, outbox }) =>
          !hasFailed && waiting.length === 0 && outbox.complete < outbox.seen,
      );
    }
    await this.endGroup();
    await this.delivering;
    if (!this.stopped) this.stage.reached(this.addedMs());
    this.dropLeaving();
    await this.sink.settle();
  }

  private async refresh(source: Source): Promise<void> {
    const now = this.clock.wallMs();
    await this.useShard(source, async () => {
      await source.outbox.refresh();
      source.refreshedMs = now;
    });
  }

  private async read(source: Source): Promise<void> {
    const { outbox } = source;
    await this.useShard(source, async () => {
      source.waiting = (await outbox.next()).reverse();
      source.history = outbox.position.history;
      source.targets = undefined;
      if (source.waiting.length === 0) source.position = outbox.position;
      this.noteAdded(source);
      this.stage.succeeded(`read ${outbox.store.name}`);
    });
  }

  private async useShard(source: Source, call: () => Promise<void>): Promise<void> {
    try {
      await call();
    } catch (error) {
      if (!(error instanceof ShardError)) throw error;
      source.hasFailed = true;
      this.stage.failed(
        `read ${source.outbox.store.name}`,
        'the audit trail of a shard cannot be read',
        error,
      );
    }
  }

  private noteAdded(source: Source): void {
    const { waiting, outbox } = source;
    if (waiting.length > 0) source.addedMs = timeOf(waiting.at(-1)!.value) ?? source.addedMs;
    else if (outbox.complete >= outbox.seen) source.addedMs = source.refreshedMs;
  }

  private addedMs(): number {
    return Math.min(this.clock.wallMs(), ...this.sources.map(({ addedMs }) => addedMs));
  }

  private dropLeaving(): void {
    const gone = this.sources.filter(({ isLeaving, waiting }) => isLeaving && waiting.length === 0);
    this.sources = this.sources.filter((source) => !gone.includes(source));
    for (const { outbox } of gone) this.stage.succeeded(`read ${outbox.store.name}`);
  }

  /** Adds the source's waiting entries to the chain. Returns whether any entry was consumed. */
  private async addEntries(source: Source): Promise<boolean> {
    const { outbox, waiting, history } = source;
    const before = waiting.length;
    while (waiting.length > 0 && !this.stopped) {
      const { value, key, modRevision } = waiting.at(-1)!;
      const early = this.sources.length > 1 ? this.chain.earlySlots(value) : [];
      if (early.length > 0 && !(await this.isGap(source, early))) break;
      try {
        this.chain.stream(outbox.store.name, value, this.sink, modRevision);
      } catch (error) {
        if (!(error instanceof JournalError)) throw error;
        // The entry's slots will show a gap.
        this.stage.report('error', 'an entry of the audit trail cannot be read', { key, err: error });
      }
      waiting.pop();
      source.position = { revision: modRevision, history };
      this.group.bytes += value.length;
      this.group.oldestMs = Math.min(this.group.oldestMs, source.addedMs);
      this.noteAdded(source);
      if (this.group.bytes >= LIMITS.trailGroupBytes) await this.endGroup();
    }
    return waiting.length < before;
  }

  /** Whether the records that these slots lack before the source's next entry are in no other shard either. */
  private async isGap(source: Source, slots: readonly number[]): Promise<boolean> {
    const targets = (source.targets ??= new Map());
    let isUnreadable = false;
    for (const other of this.sources) {
      if (other === source) continue;
      if (!targets.has(other) && !other.hasFailed) {
        await this.refresh(other);
        if (!other.hasFailed) targets.set(other, other.outbox.seen);
      }
      const next = other.waiting.at(-1);
      if (next !== undefined) {
        if (next.modRevision <= (targets.get(other) ?? Infinity) && !this.goesFirst(source, other))
          return false;
      } else if (other.hasFailed) isUnreadable ||= !other.isLeaving;
      // A restore may have taken the shard back behind the target.
      else if (other.outbox.complete < Math.min(targets.get(other)!, other.outbox.seen)) return false;
    }
    return !isUnreadable || (await this.haveNeverMoved(source, slots));
  }

  /** If two shards wait for each other, the older entry cannot depend on the newer one, so its gap is real. */
  private goesFirst(source: Source, other: Source): boolean {
    if (this.chain.earlySlots(other.waiting.at(-1)!.value).length === 0) return false;
    const [own, its] = [source, other].map(({ waiting }) => timeOf(waiting.at(-1)!.value) ?? 0);
    return own === its ? source.outbox.store.name <= other.outbox.store.name : own < its;
  }

  private async haveNeverMoved(source: Source, slots: readonly number[]): Promise<boolean> {
    let unmoved = 0;
    await this.useShard(source, async () => {
      for (const slot of slots) {
        const entry = await source.outbox.store.get(slotKey(slot));
        if (entry === undefined || decodeSlotRecord(entry.value).epoch > 1) return;
        unmoved++;
      }
    });
    return unmoved === slots.length;
  }

  /** Waits for the previous group, and starts to deliver this one. */
  private async endGroup(): Promise<void> {
    const { bytes, oldestMs } = this.group;
    if (bytes === 0) return;
    this.group = { bytes: 0, oldestMs: Infinity };
    const deliver = this.sink.endGroup();
    await this.delivering;
    this.stage.reached(Math.min(oldestMs, this.addedMs()));
    this.delivering = this.retry(deliver);
    // It fails only after a stop. The next wait for it then ends the pass, so no later group overtakes it.
    this.delivering.catch(() => undefined);
    // Chaining blocks the thread, so the group must get to its socket first.
    await sleep(this.clock, 0);
  }

  private async retry(deliver: () => Promise<void>): Promise<void> {
    for (let waitMs = 100; ; waitMs = nextBackoffMs(waitMs, RETRY_MS_MAX)) {
      try {
        await deliver();
        this.stage.succeeded('deliver');
        return;
      } catch (error) {
        if (!this.stopped) this.stage.failed('deliver', UNDELIVERED, error);
        if (!this.stopped) await sleep(this.clock, waitMs);
        if (this.stopped) throw error;
      }
    }
  }
}
