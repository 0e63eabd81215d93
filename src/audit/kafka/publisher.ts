/**
 * Publishes the audit trail of all shards to Kafka. Only one process of the cluster publishes at a time:
 *
 *   standby ──the last publisher is gone, or has stopped──► publishing ──another one took over──► standby
 *
 * The publisher's position and the head of each slot's chain are stored in one of the shards. They are
 * recorded after Kafka has acknowledged the events, in a transaction that fails if another process has taken
 * over. A successor regenerates identical events from the recorded position, so no event is lost, but some
 * may be published twice.
 */
import { type Clock, sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type Change, eachEntry, type KeyValue, type ShardStore } from '../../storage/store.ts';
import { PUBLISHER_KEY, publisherHeadsKey, PUBLISHER_HEADS_PREFIX } from '../../storage/slots/records.ts';
import type { ChainedEvent, ChainIdentity } from '../chain.ts';
import type { Head } from '../heads.ts';
import { Follower, type Positions, type Sink, SinkClosed } from '../follower.ts';
import { signHeads } from '../signed-heads.ts';
import type { Stage } from '../stage.ts';

/**
 * Slots per stored key of heads. A compromise between few keys when all slots change and small values when
 * few do.
 */
const SLOTS_A_KEY = 64;

/** The publisher's id among the readers of the trail, in whichever process it runs. */
export const KAFKA_READER = 'kafka';

/** The value of PUBLISHER_KEY. */
interface PublisherRecord {
  /** Id of the publishing process, or '' after it has stopped. */
  readonly process: string;
  /** By shard: the revision up to which everything is in Kafka. */
  readonly positions: Positions;
}

/** A head with its slot. `hash` is '' if the slot has no event yet. */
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
  /** @param text the signed heads, in the format of audit/signed-heads.ts */
  sendHeads(cluster: string, text: string): Promise<void>;
  close(): Promise<void>;
}

interface PublisherStages {
  readonly events: Stage;
  readonly heads: Stage;
}

export class Publisher implements Sink {
  readonly reader = KAFKA_READER;
  private stores: readonly ShardStore[];
  /** The shard that stores the record: the first shard by name, until that shard is removed. */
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
  /** Serializes writes to the record. */
  private writing: Promise<unknown> = Promise.resolve();
  private isReplaced = false;
  /**
   * The positions that Kafka has acknowledged, and the keys of heads that have changed since they were
   * recorded.
   */
  private positions: Positions = {};
  private readonly unrecorded = new Set<number>();
  /** Whether the heads may have changed since they were last signed. */
  private isUnsigned = false;
  private triedToSignAt = -Infinity;

  /** @param process an id that is unique to this start of the process */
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
        // Only one process can open embedded shards, so the previous publisher is gone.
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

  /** Called when shards are added or removed. */
  setStores(stores: readonly ShardStore[]): void {
    this.stores = stores;
    this.follower?.setStores(stores);
    if (this.follower === undefined || stores.includes(this.home)) return;
    // The record and all heads move to another shard.
    this.home = firstOf(stores);
    this.revision = 0;
    for (const slot of this.heads.keys()) this.unrecorded.add(Math.floor(slot / SLOTS_A_KEY));
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.endPause?.();
    await this.follower?.stop();
  }

  /** Publishes until another process does, or until this one stops. */
  private async publish(): Promise<void> {
    this.isReplaced = false;
    this.unrecorded.clear();
    // The previous publisher may have died before it signed.
    this.isUnsigned = true;
    this.triedToSignAt = -Infinity;
    await this.write({ process: this.process });
    const stage = this.stages.events;
    stage.succeeded('elect');
    stage.report('info', 'this process publishes the audit trail', { to: 'kafka' });
    const { heads, record } = this;
    const start = { heads, positions: record.positions };
    const follower = new Follower(this.stores, this.identity, start, this, this.clock, stage);
    this.follower = follower;
    // No other process can publish the trail of embedded shards, so heartbeats are hardly needed.
    const beatMs = this.home.engine.isShared ? LIMITS.publisherMs / 3 : LIMITS.trailReaderMs;
    const beat = setInterval(() => void this.write({}).catch(() => undefined), beatMs);
    try {
      await follower.run();
    } finally {
      clearInterval(beat);
      this.follower = undefined;
      await this.producer.close();
      if (this.stopped) await this.write({ process: '' }).catch(() => undefined);
    }
  }

  async deliver(
    events: readonly ChainedEvent[],
    heads: ReadonlyMap<number, Head>,
    positions: Positions,
  ): Promise<void> {
    // Sign the heads before the first events too, so that removing those events can be detected.
    if (this.triedToSignAt === -Infinity) await this.sign();
    await this.producer.send(events);
    for (const [slot, head] of heads) {
      this.heads.set(slot, head);
      this.unrecorded.add(Math.floor(slot / SLOTS_A_KEY));
    }
    this.positions = positions;
    this.isUnsigned = true;
  }

  async settle(): Promise<Positions> {
    if (this.isReplaced) throw new SinkClosed();
    if (this.unrecorded.size > 0) {
      const changes = [...this.unrecorded].map((key) => this.headsChange(key));
      await this.write({ process: this.process, positions: this.positions }, changes);
      this.unrecorded.clear();
    }
    const isDue = this.stopped || this.clock.now() - this.triedToSignAt >= LIMITS.headsSignMs;
    if (this.isUnsigned && isDue) await this.sign();
    return this.record.positions;
  }

  /** A failure loses nothing, because the next attempt signs heads that cover the same events. */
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
    // A shard whose name sorts first may have been added since the record was written.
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

  /**
   * Changes the record as it is after the writes before this one, so that it undoes none of them.
   *
   * @throws SinkClosed if another process has taken over
   */
  private write(update: Partial<PublisherRecord>, changes: readonly Change[] = []): Promise<void> {
    const write = async (): Promise<void> => {
      const record = { ...this.record, ...update };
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
        // The mismatch may come from an earlier write of this process whose response was lost.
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
