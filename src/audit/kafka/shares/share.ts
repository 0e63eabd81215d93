/**
 * Publishes one process's share of a shard's slots during one generation. It starts at the position that all shares
 * have reached. The stored heads may be ahead of that, and the chains skip what the heads cover.
 *
 * A slot whose earlier records are missing is parked, while the other slots go on (parked-slots.ts). Once it can
 * continue, the share rewinds: a new follower starts before the slot's first skipped record.
 */
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { PUBLISHING_HEADS_PREFIX } from '../../../storage/slots/records.ts';
import type { ShardStore } from '../../../storage/store.ts';
import {
  bookmarkOf,
  passedIn,
  type Position,
  positionIn,
  readHistory,
} from '../../../storage/trail/readers.ts';
import type { ChainIdentity, Gap } from '../../chain.ts';
import { Follower, type Progress, type Sink } from '../../follower.ts';
import type { Head } from '../../heads.ts';
import type { Stage } from '../../stage.ts';
import type { KafkaAccess } from '../access.ts';
import { EventBatch, type EventSender } from '../event-batch.ts';
import { latestOf, StoredHeads } from '../stored-heads.ts';
import type { Summarizer } from '../summary/summarizer.ts';
import { ParkedSlots } from './parked-slots.ts';
import { Predecessors } from './predecessors.ts';

/** What all shares of a process have in common. */
export interface ShareContext {
  readonly identity: ChainIdentity;
  readonly clock: Clock;
  readonly access: KafkaAccess;
  readonly summarizer: Summarizer;
  stores(): readonly ShardStore[];
  openSender(): EventSender;
  onSent(events: number): void;
}

interface ShareOptions {
  readonly store: ShardStore;
  readonly stage: Stage;
  readonly generation: string;
  /** By slot: 1 if it belongs to the share. */
  readonly slots: Uint8Array;
  readonly position: Position;
  /** Heads whose events are in Kafka, although the shard may not have them. */
  readonly sentHeads: ReadonlyMap<number, Head>;
}

export class Share {
  readonly generation: string;
  /** Stored heads cover all events of this share up to this position. */
  recorded: Position;
  private readonly context: ShareContext;
  private readonly options: ShareOptions;
  private readonly stored: StoredHeads;
  private readonly stage: Stage;
  private readonly sender: EventSender;
  private readonly predecessors: Predecessors;
  private readonly parked: ParkedSlots;
  /** The heads from which resolved slots continue after the next rewind. */
  private readonly adopted: [number, Head][] = [];
  private follower!: Follower;
  /** Kafka has the events up to this position and this wall-clock time, except those of parked slots. */
  private delivered: Position;
  private deliveredMs: number;
  private batch = new EventBatch();
  private readonly spare: EventBatch[] = [];
  private takenAt: number;
  private searchAt = -Infinity;
  private isEnding = false;
  private isClosed = false;

  private constructor(context: ShareContext, options: ShareOptions, stored: StoredHeads) {
    this.context = context;
    this.options = options;
    this.stored = stored;
    this.generation = options.generation;
    this.recorded = options.position;
    this.delivered = options.position;
    this.deliveredMs = context.clock.wallMs();
    this.takenAt = context.clock.now();
    this.stage = options.stage.openPart({}, (wallMs) => (this.deliveredMs = wallMs));
    this.sender = context.openSender();
    this.predecessors = new Predecessors(options.store, context.summarizer);
    this.parked = new ParkedSlots(context.clock);
  }

  /** @throws ShardError */
  static async start(context: ShareContext, options: ShareOptions): Promise<Share> {
    const { store, slots, sentHeads } = options;
    const history = await readHistory(store);
    // The summary is ahead of the shard after a restore, and in data of versions up to 0.4.0.
    const summary = await context.summarizer.readProgressUnlessDown();
    const summarized = passedIn(history, summary && positionIn(summary, store.name));
    const position = { revision: Math.max(summarized, passedIn(history, options.position)), history };
    const stored = new StoredHeads(store, PUBLISHING_HEADS_PREFIX);
    await stored.refresh();
    stored.advance([...sentHeads].filter(([slot]) => slots[slot] === 1));
    const share = new Share(context, { ...options, position }, stored);
    void share.run(summary?.heads ?? new Map());
    return share;
  }

  get sentHeads(): ReadonlyMap<number, Head> {
    return this.stored.heads;
  }

  /** The wall-clock time before which all events have been delivered. */
  get reachedMs(): number {
    return Math.min(this.deliveredMs, this.parked.oldest?.timeMs ?? Infinity);
  }

  /** Looks in the background for what the parked slots lack. */
  poll(): void {
    if (this.parked.oldest === undefined) this.stage.succeeded('search');
    else if (this.context.clock.now() >= this.searchAt) void this.search();
  }

  /** Delivers what has been committed, if that is possible in time. */
  finish(): Promise<void> {
    this.isEnding = true;
    return this.follower.stop();
  }

  /** Delivers only the events that have been chained, if that is possible in time. */
  async close(): Promise<void> {
    const isFinished = this.isEnding;
    this.isEnding = true;
    if (!isFinished) await this.follower.halt();
    this.isClosed = true;
    this.stage.close();
    // A broker that hangs must not delay the heartbeat.
    void this.sender.close();
  }

  private async run(summarized: ReadonlyMap<number, Head>): Promise<void> {
    const { identity, clock } = this.context;
    const { store, slots } = this.options;
    while (!this.isEnding) {
      this.delivered = { ...this.delivered, revision: this.parked.rewind(this.delivered.revision) };
      this.stored.advance(this.adopted.splice(0));
      const sink: Sink = {
        filter: this.parked.filterOf(slots),
        append: (event) => this.batch.add(event),
        endGroup: () => this.endGroup(),
        settle: () => this.record(this.takeProgress()),
      };
      const start = {
        ...bookmarkOf([[store.name, this.delivered]]),
        heads: latestOf([summarized, this.stored.heads]),
      };
      this.batch.clear();
      this.follower = new Follower([store], identity, start, sink, clock, this.stage);
      await this.follower.run();
    }
  }

  private async search(): Promise<void> {
    const { parked, context } = this;
    this.searchAt = Infinity;
    await this.stage.attempt(
      'search',
      'some slots wait for audit events that cannot be looked up',
      async () => {
        const { found, failure } = await this.predecessors.search(parked.waiting(), context.stores());
        for (const predecessor of found) {
          if (predecessor.head !== undefined) this.adopted.push([predecessor.slot, predecessor.head]);
          parked.resolve(predecessor);
        }
        if (found.length > 0 && !this.isEnding) void this.follower.halt();
        if (failure !== undefined) throw failure;
      },
    );
    this.searchAt = context.clock.now() + LIMITS.trailPollMs;
  }

  private endGroup(): () => Promise<void> {
    const { batch } = this;
    const gaps = this.parked.takeAdmitted();
    this.batch = this.spare.pop() ?? new EventBatch();
    // A long pass records its progress on the way.
    const isDue = this.context.clock.now() - this.takenAt >= 2 * LIMITS.trailPollMs;
    const progress = isDue ? this.takeProgress() : undefined;
    return async () => {
      if (gaps.length > 0) await this.confirm(gaps.splice(0));
      if (this.isClosed) throw new Error('the share was given up');
      if (batch.count > 0) {
        await this.context.access.watch(this.sender.send(batch));
        this.context.onSent(batch.count);
      }
      batch.clear();
      this.spare.push(batch);
      if (progress !== undefined) await this.record(progress);
    };
  }

  /**
   * While this process was paused, another may have published the missing records and deleted them. Unless that can
   * be ruled out, the group is dropped, and the next follower parks these slots.
   */
  private async confirm(gaps: readonly Gap[]): Promise<void> {
    try {
      await this.predecessors.confirmUnpublished(gaps);
    } catch (error) {
      this.parked.forgetProofs();
      void this.follower.halt();
      throw error;
    }
  }

  private takeProgress(): Progress {
    this.takenAt = this.context.clock.now();
    return this.follower.takeProgress();
  }

  /** A failure holds up nothing, because the next attempt records heads that cover the same events. */
  private async record(progress: Progress): Promise<void> {
    const { stored, parked } = this;
    const { revision, history } = positionIn(progress, this.options.store.name);
    stored.advance(progress.heads);
    if (history !== this.delivered.history) {
      stored.recordAllAgain();
      parked.startOver();
      void this.follower.halt();
    }
    this.delivered = { revision, history };
    const covered = { revision: Math.min(revision, parked.holdsAt), history };
    await this.stage.attempt(
      'record',
      'the progress of publishing the audit trail cannot be recorded',
      async () => {
        await stored.record();
        this.recorded = covered;
      },
    );
  }
}
