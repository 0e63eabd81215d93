/**
 * Publishes one process's share of the slots during one generation. It starts at the positions that all shares
 * have reached. The stored heads may be ahead of those, and the chains skip what the heads cover.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import { type PublisherReport, readPublishers, sharingOf } from '../../storage/trail/publishers.ts';
import type { Bookmark } from '../../storage/trail/readers.ts';
import type { ChainIdentity } from '../chain.ts';
import type { CurrentEvent } from '../event-writer.ts';
import { Follower, type Progress, type Sink } from '../follower.ts';
import type { Stage } from '../stage.ts';
import { EventBatch, type EventSender } from './event-batch.ts';
import type { StoredHeads } from './stored-heads.ts';

export interface ShareOptions {
  readonly generation: string;
  readonly share: Uint8Array;
  readonly home: ShardStore;
  readonly stored: StoredHeads;
  readonly start: Bookmark;
  readonly stores: readonly ShardStore[];
  readonly identity: ChainIdentity;
  readonly sender: EventSender;
  readonly clock: Clock;
  readonly stage: Stage;
  readonly onSent: ((events: number) => void) | undefined;
}

export class Share implements Sink {
  readonly share: Uint8Array;
  readonly follower: Follower;
  /** The stored heads cover all events of this share up to these positions. */
  report: PublisherReport;
  private readonly options: ShareOptions;
  private batch = new EventBatch();
  private readonly spare: EventBatch[] = [];
  private hasGap = false;
  private takenAt: number;
  private unfinishedSince: number | undefined;
  private isClosed = false;

  constructor(options: ShareOptions) {
    const { generation, share, stored, start, stores, identity, clock, stage } = options;
    this.options = options;
    this.share = share;
    this.report = { generation, positions: start.positions, histories: start.histories };
    this.takenAt = clock.now();
    this.follower = new Follower(stores, identity, { ...start, heads: stored.heads }, this, clock, stage);
  }

  append(event: CurrentEvent): void {
    this.hasGap ||= event.isGap;
    this.batch.add(event);
  }

  endGroup(): () => Promise<void> {
    const { batch, hasGap } = this;
    this.batch = this.spare.pop() ?? new EventBatch();
    this.hasGap = false;
    // A long pass records its progress on the way.
    const isDue = this.options.clock.now() - this.takenAt >= 2 * LIMITS.trailPollMs;
    const progress = isDue ? this.takeProgress() : undefined;
    return async () => {
      if (hasGap) await this.confirmGeneration();
      if (this.isClosed) throw new Error('the share was given up');
      if (batch.count > 0) await this.send(batch);
      batch.clear();
      this.spare.push(batch);
      if (progress !== undefined) await this.record(progress);
    };
  }

  settle(): Promise<void> {
    return this.record(this.takeProgress());
  }

  /** Call once the follower has ended, or has been given up. */
  close(): Promise<void> {
    this.isClosed = true;
    return this.options.sender.close();
  }

  private async send(batch: EventBatch): Promise<void> {
    try {
      await this.options.sender.send(batch);
      this.options.onSent?.(batch.count);
    } finally {
      // The sender may have connected after it was closed.
      if (this.isClosed) await this.close();
    }
  }

  private takeProgress(): Progress {
    this.takenAt = this.options.clock.now();
    return this.follower.takeProgress();
  }

  /**
   * Once another process has taken over these slots, entries are deleted without regard to this one. A gap is
   * therefore real only if the generation has lasted until after its entries were read.
   */
  private async confirmGeneration(): Promise<void> {
    const { record } = await readPublishers(this.options.home);
    if (sharingOf(record?.value)?.generation !== this.options.generation)
      throw new Error('another process has taken over this share');
  }

  /** A failure holds up nothing, because the next attempt records heads that cover the same events. */
  private async record({ heads, positions, histories }: Progress): Promise<void> {
    const { generation, stored, clock, stage } = this.options;
    stored.advance(heads);
    if (JSON.stringify(histories) !== JSON.stringify(this.report.histories)) stored.recordAllAgain();
    // An older version that starts before an unfinished head would repeat its records as new events. The effect
    // ends within a few commits, unless its writer has died.
    this.unfinishedSince = stored.hasUnfinished ? (this.unfinishedSince ?? clock.now()) : undefined;
    if (clock.now() - (this.unfinishedSince ?? -Infinity) < LIMITS.publisherMs) return;
    await stage.attempt(
      'record',
      'the progress of publishing the audit trail cannot be recorded',
      async () => {
        await stored.record();
        this.unfinishedSince = undefined;
        this.report = { generation, positions, histories };
      },
    );
  }
}
