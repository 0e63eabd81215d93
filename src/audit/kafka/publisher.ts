/**
 * Publishes this process's part of the audit trail to Kafka.
 *
 *   shares/    Each shard is published on its own, by one or a few of the processes that own its slots. Their
 *              records and the heads of its chains are in that shard, so it needs no other shard.
 *   summary/   One process collects the heads and positions of all shards, and signs the heads.
 *
 * Events are regenerated from stored positions and heads, so none is lost, but some may be published twice. Elections
 * only avoid duplicates: every process derives the same events from the same records.
 */
import type { Clock } from '../../platform/clock.ts';
import type { ShardStore } from '../../storage/store.ts';
import { positionIn } from '../../storage/trail/readers.ts';
import type { ChainIdentity } from '../chain.ts';
import type { Stage } from '../stage.ts';
import type { Trimmer } from '../trimmer.ts';
import { KafkaAccess, type Prober } from './access.ts';
import type { EventSender } from './event-batch.ts';
import { Poller } from './poller.ts';
import { ShardPublisher } from './shares/shard-publisher.ts';
import { Summarizer } from './summary/summarizer.ts';

export interface PublisherDependencies {
  readonly identity: ChainIdentity;
  /** An id that is unique to this start of the process. */
  readonly process: string;
  readonly clock: Clock;
  readonly stages: { readonly events: Stage; readonly heads: Stage };
  readonly trimmer: Trimmer;
  readonly prober: Prober;
  /** Each share and the signed heads get a sender of their own. */
  openSender(): EventSender;
  /** Returns how many of the shard's slots this process owns. */
  slotsOwned(shard: string): number;
  /** Receives the number of events that Kafka has just acknowledged to this process. */
  onSent(events: number): void;
}

export class Publisher {
  private readonly dependencies: PublisherDependencies;
  private readonly poller: Poller;
  private readonly access: KafkaAccess;
  private readonly summarizer: Summarizer;
  private readonly shards = new Map<ShardStore, ShardPublisher>();
  private stores: readonly ShardStore[] = [];

  constructor(dependencies: PublisherDependencies) {
    const { clock, stages } = dependencies;
    this.dependencies = dependencies;
    this.poller = new Poller(clock);
    this.access = new KafkaAccess(dependencies.prober, clock, stages.events);
    this.summarizer = new Summarizer({ ...dependencies, access: this.access, stage: stages.heads });
  }

  /**
   * Call before `run`, and whenever the shards change.
   *
   * @param lasting those of them that should hold the summary
   */
  setStores(stores: readonly ShardStore[], lasting: readonly ShardStore[]): void {
    this.stores = stores;
    this.summarizer.setStores(stores, lasting);
  }

  /** Resolves after `stop`, once this process has handed over. */
  async run(): Promise<void> {
    await this.summarizer.start();
    this.updateShards();
    await this.poller.run(async () => this.poll());
    await Promise.all(Array.from(this.shards.values(), (shard) => shard.stop()));
    const last = await this.summarizer.stop();
    if (last !== undefined)
      for (const store of this.stores)
        this.dependencies.trimmer.setPublished(store, positionIn(last, store.name));
    await this.access.close();
  }

  stop(): void {
    this.poller.stop();
  }

  private poll(): void {
    const { stages } = this.dependencies;
    // No other process could take over embedded shards.
    if (this.stores.some(({ engine }) => engine.isShared)) this.access.poll();
    this.updateShards();
    const slots = this.stores.map(({ name }) => this.dependencies.slotsOwned(name));
    const total = slots.reduce((sum, count) => sum + count, 0);
    for (const [i, store] of this.stores.entries()) this.shards.get(store)!.weight = slots[i] / (total || 1);
    stages.events.reached(this.reachedMs());
  }

  private updateShards(): void {
    const { dependencies, access, summarizer } = this;
    for (const [store, shard] of this.shards) {
      if (this.stores.includes(store)) continue;
      this.shards.delete(store);
      void shard.stop();
    }
    const context = { ...dependencies, access, summarizer, stores: () => this.stores };
    for (const store of this.stores)
      if (!this.shards.has(store))
        this.shards.set(store, new ShardPublisher(store, context, dependencies.stages.events));
  }

  private reachedMs(): number {
    const times = Array.from(this.shards.values(), (shard) => shard.reachedMs);
    return Math.min(this.dependencies.clock.wallMs(), ...times);
  }
}
