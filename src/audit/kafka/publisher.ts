/**
 * Publishes the trail of all shards to Kafka. One process of the cluster does it:
 *
 *   standby ──the last publisher is gone, or has stopped──► publishing ──another one took over──► standby
 *
 * How far it got stands in one of the shards, with the chain of each slot. It is noted after
 * Kafka has acknowledged the events, in a transaction that succeeds only while no other
 * process publishes. So the next publisher makes the same events again from there on: none
 * is missing, and some may come twice.
 */
import { type Clock, sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type Change, eachEntry, type KeyValue, type ShardStore } from '../../storage/store.ts';
import { PUBLISHER_KEY, publisherHeadsKey, PUBLISHER_HEADS_PREFIX } from '../../storage/slots/records.ts';
import type { ChainedEvent, ChainIdentity, Head } from '../chain.ts';
import { Follower, type Positions, type Sink, SinkClosed } from '../follower.ts';
import { signHeads } from '../signed-heads.ts';
import type { Stage } from '../stage.ts';

/** How many slots share a key: few keys when all slots change, and small ones when few do. */
const SLOTS_A_KEY = 64;

/** The value of PUBLISHER_KEY. */
interface PublisherRecord {
  /** Id of the process; '': it has stopped. */
  readonly process: string;
  /** By shard: the revision up to which everything is in Kafka. */
  readonly positions: Positions;
}

/** A head with its slot. '' is no hash. */
type StoredHead = [
  slot: number,
  number: number,
  place: number,
  unfinished: 0 | 1,
  hash: string,
  shard: string,
];

export interface EventProducer {
  send(events: readonly ChainedEvent[]): Promise<void>;
  /** @param text audit/signed-heads.ts */
  sendHeads(cluster: string, text: string): Promise<void>;
  close(): Promise<void>;
}

interface PublisherStages {
  readonly events: Stage;
  readonly heads: Stage;
}

export class Publisher implements Sink {
  readonly reader = 'kafka';
  private stores: readonly ShardStore[];
  /** Has the record: the first shard by name, until that is removed. */
  private home: ShardStore;
  private readonly identity: ChainIdentity;
  private readonly process: string;
  private readonly producer: EventProducer;
  private readonly clock: Clock;
  private readonly stages: PublisherStages;
  private stopped = false;
  private endPause: (() => void) | undefined;
  private follower: Follower | undefined;
  private heads = new Map<number, Head>();
  private record: PublisherRecord = { process: '', positions: {} };
  private revision = 0;
  /** Writes to the record follow one another. */
  private writing: Promise<unknown> = Promise.resolve();
  private isReplaced = false;
  /** What Kafka has, and the keys of heads that don't say so yet. */
  private positions: Positions = {};
  private readonly unnoted = new Set<number>();
  /** Heads have changed since they were signed, as far as this process knows. */
  private isUnsigned = false;
  private triedToSignAt = -Infinity;

  /** @param process differs for each start of a process */
  constructor(
    stores: readonly ShardStore[],
    identity: ChainIdentity,
    process: string,
    producer: EventProducer,
    clock: Clock,
    stages: PublisherStages,
  ) {
    this.stores = stores;
    this.home = firstOf(stores);
    this.identity = identity;
    this.process = process;
    this.producer = producer;
    this.clock = clock;
    this.stages = stages;
  }

  async run(): Promise<void> {
    let seenRevision = -1;
    let seenAt = 0;
    while (!this.stopped) {
      try {
        await this.read();
        const now = this.clock.now();
        if (this.revision !== seenRevision) seenAt = now;
        seenRevision = this.revision;
        // Embedded shards have one process, so the last one is gone.
        const isFree = this.record.process === '' || !this.home.engine.isShared;
        if (isFree || now - seenAt > LIMITS.publisherMs) await this.publish();
        this.stages.events.reset();
        this.stages.heads.reset();
      } catch (error) {
        if (!(error instanceof SinkClosed))
          this.stages.events.failed('elect', 'the record of the audit publisher cannot be used', error);
      }
      if (!this.stopped) await this.pause();
    }
  }

  /** Operators have added or removed shards. */
  setStores(stores: readonly ShardStore[]): void {
    this.stores = stores;
    this.follower?.setStores(stores);
    if (this.follower === undefined || stores.includes(this.home)) return;
    // The record goes to another shard, with everything in it.
    this.home = firstOf(stores);
    this.revision = 0;
    for (const slot of this.heads.keys()) this.unnoted.add(Math.floor(slot / SLOTS_A_KEY));
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.endPause?.();
    await this.follower?.stop();
  }

  /** Publishes until another process does, or until this one stops. */
  private async publish(): Promise<void> {
    this.isReplaced = false;
    this.unnoted.clear();
    // The last publisher may have died before it signed.
    this.isUnsigned = true;
    this.triedToSignAt = -Infinity;
    await this.write({ ...this.record, process: this.process }, []);
    const stage = this.stages.events;
    stage.succeeded('elect');
    stage.report('info', 'this process publishes the audit trail', { to: 'kafka' });
    const { heads, record } = this;
    const start = { heads: new Map(heads), positions: record.positions };
    const follower = new Follower(this.stores, this.identity, start, this, this.clock, stage);
    this.follower = follower;
    // Nobody else can publish the trail of embedded shards.
    const beatMs = this.home.engine.isShared ? LIMITS.publisherMs / 3 : LIMITS.trailReaderMs;
    const beat = setInterval(() => void this.write(this.record, []).catch(() => undefined), beatMs);
    try {
      await follower.run();
    } finally {
      clearInterval(beat);
      this.follower = undefined;
      await this.producer.close();
      if (this.stopped) await this.write({ ...this.record, process: '' }, []).catch(() => undefined);
    }
  }

  async deliver(
    events: readonly ChainedEvent[],
    heads: ReadonlyMap<number, Head>,
    positions: Positions,
  ): Promise<void> {
    // What was there before the first events: so the first ones can't be removed either.
    if (this.triedToSignAt === -Infinity) await this.sign();
    await this.producer.send(events);
    for (const [slot, head] of heads) {
      this.heads.set(slot, head);
      this.unnoted.add(Math.floor(slot / SLOTS_A_KEY));
    }
    this.positions = positions;
    this.isUnsigned = true;
  }

  async settle(): Promise<Positions> {
    if (this.isReplaced) throw new SinkClosed();
    if (this.unnoted.size > 0) {
      const changes = [...this.unnoted].map((key) => this.headsChange(key));
      await this.write({ process: this.process, positions: this.positions }, changes);
      this.unnoted.clear();
    }
    const isDue = this.stopped || this.clock.now() - this.triedToSignAt >= LIMITS.headsSignMs;
    if (this.isUnsigned && isDue) await this.sign();
    return this.record.positions;
  }

  /** If Kafka can't be reached, the next minute's heads say the same. */
  private async sign(): Promise<void> {
    this.triedToSignAt = this.clock.now();
    try {
      const text = signHeads(this.identity, this.heads, this.clock.wallMs());
      await this.producer.sendHeads(this.identity.cluster, text);
      this.isUnsigned = false;
      this.stages.heads.succeeded('sign');
    } catch (error) {
      this.isUnsigned = true;
      if (!this.stopped)
        this.stages.heads.failed('sign', 'signed heads of the audit trail could not be sent', error);
    }
  }

  private headsChange(key: number): Change {
    const heads: StoredHead[] = [];
    for (let slot = key * SLOTS_A_KEY; slot < (key + 1) * SLOTS_A_KEY; slot++) {
      const head = this.heads.get(slot);
      if (head === undefined) continue;
      const { number, place, unfinished, hash = '', shard } = head;
      heads.push([slot, number, place, unfinished ? 1 : 0, hash, shard]);
    }
    return { put: publisherHeadsKey(key), value: Buffer.from(JSON.stringify(heads)), unwatched: true };
  }

  private async read(): Promise<void> {
    this.home = firstOf(this.stores);
    let entry: KeyValue | undefined;
    // A shard whose name comes earlier may have been added since.
    for (const store of this.stores) {
      entry = await store.get(PUBLISHER_KEY);
      if (entry !== undefined) this.home = store;
      if (entry !== undefined) break;
    }
    this.revision = entry?.modRevision ?? 0;
    if (entry !== undefined) this.record = recordIn(entry.value);
    this.heads = new Map();
    await eachEntry(this.home, PUBLISHER_HEADS_PREFIX, {}, ({ value }) => {
      const heads = JSON.parse(Buffer.from(value).toString()) as StoredHead[];
      for (const [slot, number, place, unfinished, hash, shard] of heads)
        this.heads.set(slot, { number, place, unfinished: unfinished === 1, hash: hash || undefined, shard });
    });
  }

  /** @throws SinkClosed: another process publishes */
  private write(record: PublisherRecord, changes: readonly Change[]): Promise<void> {
    const write = async (): Promise<void> => {
      const put: Change = { put: PUBLISHER_KEY, value: Buffer.from(JSON.stringify(record)), unwatched: true };
      for (;;) {
        const compares = [{ key: PUBLISHER_KEY, modRevision: this.revision }];
        const result = await this.home.txn({
          compares,
          changes: [put, ...changes],
          orElseGet: [PUBLISHER_KEY],
        });
        if (result.succeeded) {
          this.revision = result.revision;
          this.record = record;
          return;
        }
        const found = result.found.at(0);
        // An earlier write of this process whose answer was lost.
        const isOwn = found !== undefined && recordIn(found.value).process === this.process;
        if (!isOwn) {
          this.isReplaced = true;
          throw new SinkClosed();
        }
        this.revision = found.modRevision;
      }
    };
    const written = this.writing.then(write, write);
    this.writing = written;
    return written;
  }

  private async pause(): Promise<void> {
    await Promise.race([
      sleep(this.clock, LIMITS.publisherMs / 3),
      new Promise<void>((resolve) => (this.endPause = resolve)),
    ]);
  }
}

function recordIn(value: Uint8Array): PublisherRecord {
  return JSON.parse(Buffer.from(value).toString()) as PublisherRecord;
}

function firstOf(stores: readonly ShardStore[]): ShardStore {
  return stores.reduce((first, store) => (store.name < first.name ? store : first));
}
