/**
 * The audit thread of a simulated process: the production publisher, follower and trimmer, connected as in
 * src/audit/thread.ts. The model broker replaces Kafka.
 */
import { crc32 } from 'node:zlib';
import type { ChainIdentity } from '../../../src/audit/chain.ts';
import { Publisher } from '../../../src/audit/kafka/publisher.ts';
import { type Report, Stage, type StageName } from '../../../src/audit/stage.ts';
import { Trimmer } from '../../../src/audit/trimmer.ts';
import { sleep } from '../../../src/platform/clock.ts';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import { KAFKA_READER } from '../../../src/storage/trail/readers.ts';
import type { ModelBroker } from '../world/model-broker.ts';
import type { Host } from '../world/model-connection.ts';

const PLACEMENT_MS = 10_000;

export interface AuditSettings {
  readonly broker: ModelBroker;
  readonly identity: ChainIdentity;
}

interface AuditHost extends Host {
  open(shard: ShardSettings): ShardStore;
  note(text: string): void;
  complain(text: string): void;
}

export class AuditThread {
  readonly host: AuditHost;
  private readonly publisher: Publisher;
  private readonly trimmer: Trimmer;
  /** By address. */
  private stores = new Map<string, ShardStore>();
  private ended: Promise<void> | undefined;

  constructor({ broker, identity }: AuditSettings, host: AuditHost) {
    const { domain, clock } = host;
    const report: Report = (level, message, { err, ...fields }) => {
      const text = `${domain.name}: ${message} ${JSON.stringify(fields)} ${String(err ?? '')}`;
      // The stages retry whatever fails, even after a bug.
      if (level === 'error' || err instanceof TypeError || err instanceof RangeError) host.complain(text);
      else host.note(text);
    };
    const stageOf = (name: StageName): Stage => new Stage(name, report, () => undefined);
    this.host = host;
    this.trimmer = new Trimmer([KAFKA_READER], clock, stageOf('backlog'), () => undefined);
    this.publisher = new Publisher({
      identity,
      process: domain.name,
      clock,
      stages: { events: stageOf('kafka'), heads: stageOf('heads') },
      onSent: () => undefined,
      openSender: () => broker.openSender(domain),
      prober: broker.openProber(domain),
      trimmer: this.trimmer,
      // Any placement must work, and this one changes more often than the real one.
      slotsOwned: (shard) => crc32(`${domain.name} ${shard} ${Math.floor(clock.now() / PLACEMENT_MS)}`) % 3,
    });
  }

  /** The first call starts the thread's work. */
  setShards(shards: readonly ShardSettings[]): void {
    const storeOf = (shard: ShardSettings): ShardStore =>
      this.stores.get(shard.endpoints[0]) ?? this.host.open(shard);
    this.stores = new Map(shards.map((shard) => [shard.endpoints[0], storeOf(shard)]));
    const stores = [...this.stores.values()];
    this.trimmer.setStores(stores);
    this.publisher.setStores(stores, shards.filter(({ weight }) => weight > 0).map(storeOf));
    this.ended ??= this.publisher.run();
  }

  async stop(): Promise<void> {
    this.publisher.stop();
    await Promise.race([
      this.ended?.then(() => this.trimmer.stop()),
      sleep(this.host.clock, LIMITS.auditStopMs),
    ]);
  }
}
