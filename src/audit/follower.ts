/**
 * Follows the audit trail of all shards and delivers its events to one sink: this process's audit log, or
 * Kafka.
 *
 *   read ─► chain ─► deliver ─► record the position ─► pause ─┐
 *    ▲                  └─ on failure: retry until it works   │
 *    └────────────────────────────────────────────────────────┘
 *
 * Only committed entries are read, and no lock operation waits for the follower. While delivery fails, the
 * shards keep the entries, up to a limit.
 *
 * A slot that has moved has entries in two shards. Missing records may therefore be in another shard that was
 * read before they were committed, so all other shards are read again before a gap is reported.
 */
import { type Clock, sleep } from '../platform/clock.ts';
import { LIMITS } from '../platform/limits.ts';
import { nextBackoffMs } from '../platform/backoff.ts';
import { type KeyValue, ShardError, type ShardStore } from '../storage/store.ts';
import { JournalError } from '../lock/journal/codec.ts';
import { Chain, type ChainedEvent, type ChainIdentity, type EventConsumer } from './chain.ts';
import type { Head } from './heads.ts';
import { Outbox } from './outbox.ts';
import type { Stage } from './stage.ts';

export type Positions = Readonly<Record<string, number>>;

interface Reader {
  /** Identifies this reader among the readers of all processes. */
  readonly reader: string;
  /** Another reader, for which entries are kept even before it has recorded a position in a shard. */
  readonly expected?: string | undefined;
  /** Returns the positions up to which delivery is durable, so that the shards can delete those entries. */
  settle(): Promise<Positions>;
}

/** A sink that receives groups of events. */
export interface Sink extends Reader {
  /** Receives events in order. After a failure it may be called again with the same events. */
  deliver(
    events: readonly ChainedEvent[],
    heads: ReadonlyMap<number, Head>,
    positions: Positions,
  ): Promise<void>;
}

/**
 * A sink that copies each event into a buffer of its own, which saves an object per event. It calls
 * `takeProgress` whenever it stores that buffer.
 */
export interface StreamSink extends Reader, EventConsumer {
  /** Called after each group. While it fails, it is retried and no further event is appended. */
  flush(): Promise<void>;
}

/** Thrown by a sink that another process has taken over from. */
export class SinkClosed extends Error {
  override readonly name = 'SinkClosed';
}

/** How far the trail has been turned into events. */
export interface Progress {
  readonly heads: ReadonlyMap<number, Head>;
  readonly positions: Positions;
}

/** Events that are read and delivered together. */
interface Group {
  /** Empty for a StreamSink. */
  readonly events: ChainedEvent[];
  /** Size of the entries that were read. */
  bytes: number;
}

interface Source {
  readonly outbox: Outbox;
  /** The entries up to this revision, and no others, have been added to the chain. */
  position: number;
  /** An entry whose predecessors may still be in another shard, and all entries after it. */
  waiting: KeyValue[];
  /** The revisions up to which the other shards must be read before the first waiting entry is processed. */
  targets: ReadonlyMap<Outbox, number> | undefined;
  /** The shard was removed. The source is dropped once it is fully read or unreadable. */
  isLeaving: boolean;
}

export const UNDELIVERED = 'the audit trail cannot be delivered; the shards keep it';

const RETRY_MS_MAX = 5_000;

export class Follower {
  private sources: readonly Source[] = [];
  private readonly start: Positions;
  private readonly chain: Chain;
  private readonly sink: Sink | StreamSink;
  private readonly clock: Clock;
  private readonly stage: Stage;
  private stopped = false;
  private recordedAt = -Infinity;
  private running: Promise<void> = Promise.resolve();
  private next: Promise<void> | undefined;
  private endPause: (() => void) | undefined;

  constructor(
    stores: readonly ShardStore[],
    identity: ChainIdentity,
    { heads, positions }: Progress,
    sink: Sink | StreamSink,
    clock: Clock,
    stage: Stage,
  ) {
    this.start = positions;
    this.setStores(stores);
    this.chain = new Chain(identity, heads);
    this.sink = sink;
    this.clock = clock;
    this.stage = stage;
  }

  /** Called when shards are added or removed. */
  setStores(stores: readonly ShardStore[]): void {
    for (const source of this.sources) source.isLeaving = !stores.includes(source.outbox.store);
    const added = stores.filter((store) => !this.sources.some(({ outbox }) => outbox.store === store));
    this.sources = [
      ...this.sources,
      ...added.map((store) => ({
        outbox: new Outbox(store, this.start[store.name] ?? 0),
        position: this.start[store.name] ?? 0,
        waiting: [],
        targets: undefined,
        isLeaving: false,
      })),
    ];
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      try {
        await this.catchUp();
        this.stage.succeeded('follow');
      } catch (error) {
        if (error instanceof SinkClosed) return;
        if (!this.stopped) this.stage.failed('follow', 'following the audit trail failed; retrying', error);
      }
      await this.pause();
    }
  }

  /** Delivers what has been committed, if that is possible in time, and ends `run`. */
  async stop(): Promise<void> {
    this.recordedAt = -Infinity;
    await Promise.race([this.catchUp(), sleep(this.clock, LIMITS.auditStopMs / 2)]).catch(() => undefined);
    this.stopped = true;
    this.endPause?.();
    await Promise.race([this.running, sleep(this.clock, LIMITS.auditStopMs / 4)]).catch(() => undefined);
  }

  private async pause(): Promise<void> {
    if (this.stopped) return;
    await new Promise<void>((resolve) => {
      const timer = this.clock.after(LIMITS.trailPollMs, resolve);
      this.endPause = () => {
        timer.cancel();
        resolve();
      };
    });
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

  /**
   * Delivers up to each shard's current revision. Chasing later commits would never end under load, and would
   * deliver ever smaller groups.
   */
  private async deliverAll(): Promise<void> {
    const goals = new Map<Source, number>();
    for (let hasMore = true; hasMore && !this.stopped;) {
      const group: Group = { events: [], bytes: 0 };
      while (hasMore && group.bytes < LIMITS.trailGroupBytes) hasMore = await this.readShards(group, goals);
      await this.deliver(group);
      await this.recordPositions(this.sources.map(({ outbox }) => outbox));
    }
  }

  /** Tells the shards which entries are no longer needed. */
  private async recordPositions(outboxes: readonly Outbox[]): Promise<void> {
    const now = this.clock.now();
    if (now - this.recordedAt < LIMITS.trailPollMs) return;
    this.recordedAt = now;
    const { reader, expected } = this.sink;
    const settled = await this.sink.settle();
    for (const outbox of outboxes) {
      const { name } = outbox.store;
      try {
        const dropped = await outbox.acknowledge(reader, settled[name] ?? 0, this.clock.wallMs(), expected);
        if (dropped > 0)
          this.stage.report('error', 'the audit trail has a gap: the shard could not keep more of it', {
            shard: name,
            bytes: dropped,
          });
        this.stage.succeeded(`acknowledge ${name}`);
      } catch (error) {
        if (!(error instanceof ShardError)) throw error;
        this.stage.failed(`acknowledge ${name}`, 'the position in the audit trail cannot be recorded', error);
      }
    }
  }

  /**
   * Reads the next entries of each shard. Returns false once every shard has been read up to its goal.
   *
   * @param goals each shard's revision at its first read in this pass
   */
  private async readShards(group: Group, goals: Map<Source, number>): Promise<boolean> {
    let some = false;
    let isBehind = false;
    for (const source of this.sources) {
      const { name } = source.outbox.store;
      let entries: KeyValue[] = [];
      try {
        entries = await source.outbox.next();
        const { seen, complete } = source.outbox;
        if (!goals.has(source)) goals.set(source, seen);
        if (complete < goals.get(source)!) isBehind = true;
        this.stage.succeeded(`read ${name}`);
      } catch (error) {
        if (!(error instanceof ShardError)) throw error;
        this.stage.failed(`read ${name}`, 'the audit trail of a shard cannot be read', error);
      }
      if (entries.length > 0) some = true;
      for (const { value } of entries) group.bytes += value.length;
      source.waiting.push(...entries);
      if (source.isLeaving && source.waiting.length === 0) {
        this.sources = this.sources.filter((other) => other !== source);
        for (const step of ['read', 'acknowledge']) this.stage.succeeded(`${step} ${name}`);
      }
    }
    for (const source of this.sources) if (await this.addEntries(source, group.events)) some = true;
    return isBehind || (some && this.sources.some(({ waiting }) => waiting.length > 0));
  }

  /** Adds the source's waiting entries to the chain. Returns whether any entry was consumed. */
  private async addEntries(source: Source, events: ChainedEvent[]): Promise<boolean> {
    const { outbox, waiting } = source;
    let done = 0;
    for (; done < waiting.length; done++) {
      const { value, key, modRevision } = waiting[done];
      try {
        if (this.sources.length > 1 && this.chain.isEarly(value) && !(await this.areOthersRead(source)))
          break;
        source.targets = undefined;
        if ('append' in this.sink) this.chain.stream(outbox.store.name, value, this.sink);
        else this.chain.add(outbox.store.name, value, events);
      } catch (error) {
        if (!(error instanceof JournalError)) throw error;
        // The entry's slots will show a gap.
        this.stage.report('error', 'an entry of the audit trail cannot be read', { key, err: error });
      }
      source.position = modRevision;
    }
    source.waiting = waiting.slice(done);
    // The revisions of a restored shard go backwards.
    source.position = source.waiting.length > 0 ? source.waiting[0].modRevision - 1 : outbox.position;
    return done > 0;
  }

  /** Whether every other shard has been read up to the revision that it had when this entry began to wait. */
  private async areOthersRead(source: Source): Promise<boolean> {
    const others = this.sources.filter((other) => other !== source).map(({ outbox }) => outbox);
    try {
      source.targets ??= new Map(
        await Promise.all(others.map(async (other) => [other, await other.revision()] as const)),
      );
    } catch (error) {
      if (!(error instanceof ShardError)) throw error;
      return false;
    }
    return others.every((other) => other.complete >= (source.targets!.get(other) ?? 0));
  }

  /** Returns the heads that have changed since the last call, and the positions that match them. */
  takeProgress(): Progress {
    const positions = Object.fromEntries(
      this.sources.map(({ outbox, position }) => [outbox.store.name, position]),
    );
    return { heads: this.chain.takeChanged(), positions };
  }

  private async deliver({ events, bytes }: Group): Promise<void> {
    const { sink } = this;
    if ('append' in sink) {
      if (bytes > 0) await this.retry(() => sink.flush());
      return;
    }
    const { heads, positions } = this.takeProgress();
    if (heads.size > 0) await this.retry(() => sink.deliver(events, heads, positions));
  }

  /** Retries until delivery succeeds. Meanwhile it keeps the shards' backlog within its limit. */
  private async retry(deliver: () => Promise<void>): Promise<void> {
    let scouts: readonly Outbox[] = [];
    for (let waitMs = 100; ; waitMs = nextBackoffMs(waitMs, RETRY_MS_MAX)) {
      try {
        await deliver();
        this.stage.succeeded('deliver');
        return;
      } catch (error) {
        if (this.stopped) throw error;
        this.stage.failed('deliver', UNDELIVERED, error);
      }
      const before = scouts;
      scouts = this.sources.map(
        ({ outbox: { store, position } }) =>
          before.find((scout) => scout.store === store) ?? new Outbox(store, position),
      );
      // The chain has moved past these events, so giving up on them here would lose them.
      await this.scout(scouts).catch((error: unknown) => {
        if (!(error instanceof ShardError)) throw error;
      });
      await sleep(this.clock, waitMs);
    }
  }

  /**
   * Reads ahead to measure the backlog, so that `acknowledge` can drop the oldest entries if it is too large.
   */
  private async scout(outboxes: readonly Outbox[]): Promise<void> {
    for (const outbox of outboxes) {
      try {
        while ((await outbox.next()).length > 0);
      } catch (error) {
        if (!(error instanceof ShardError)) throw error;
      }
    }
    await this.recordPositions(outboxes);
  }
}
