/** Publishers and trimmers in virtual time, with model shards, a model of Kafka, and a writer of trail entries. */
import { Chain, type ChainIdentity } from '../../src/audit/chain.ts';
import type { AuditEvent } from '../../src/audit/event.ts';
import type { EventSender } from '../../src/audit/kafka/event-batch.ts';
import { Publisher } from '../../src/audit/kafka/publisher.ts';
import { Stage, type StageName } from '../../src/audit/stage.ts';
import { Trimmer } from '../../src/audit/trimmer.ts';
import { ByteWriter } from '../../src/lock/journal/codec.ts';
import { TRAIL_VERSION, TrailFlag, TrailKind } from '../../src/lock/journal/trail.ts';
import { type Clock, sleep } from '../../src/platform/clock.ts';
import {
  encodeRecord,
  movedKey,
  NEW_SLOT,
  slotKey,
  TRAIL_PREFIX,
  trailKey,
} from '../../src/storage/slots/records.ts';
import { type Change, type KeyValue, prefixEnd } from '../../src/storage/store.ts';
import { KAFKA_READER } from '../../src/storage/trail/readers.ts';
import { CALM, ModelConnection, type NetworkFaults } from '../sim/world/model-connection.ts';
import { ModelStore } from '../sim/world/model-store.ts';
import { Random } from '../../harness/random.ts';
import { Domain, Scheduler } from '../sim/world/scheduler.ts';
import { SimClock } from '../sim/world/sim-clock.ts';

export const IDENTITY: ChainIdentity = { cluster: 'c', secret: 's' };

export interface TrailProcess {
  readonly id: string;
  readonly domain: Domain;
  readonly clock: Clock;
  /** In this process's own order. */
  connections: ModelConnection[];
  /** The shards in which it owns slots, in equal numbers. Undefined for all shards. */
  owns?: readonly string[];
  isCutOffFromKafka?: boolean;
  /** The process's side of Kafka. */
  send(texts: readonly string[]): Promise<void>;
  stageOf(name: StageName): Stage;
  onShards(draining: readonly string[]): void;
  stop(): Promise<void>;
}

export class TrailCluster {
  readonly random: Random;
  readonly scheduler: Scheduler;
  shards: ModelStore[];
  processes: TrailProcess[] = [];
  faults: NetworkFaults = CALM;
  isKafkaDown = false;
  /** Every message in Kafka, and the process that sent it. */
  readonly sent: { readonly text: string; readonly by: string }[] = [];
  readonly signatures: string[] = [];
  /** The events that a reader gets if it sees each entry as it is committed. */
  readonly expected: string[] = [];
  readonly logged: string[] = [];
  /** By process: the wall-clock time up to which it says that it has published. */
  readonly reached = new Map<string, number>();
  readonly clock: SimClock;
  private readonly chain = new Chain(IDENTITY, new Map());
  private readonly numbers = new Map<number, number>();
  private readonly homes = new Map<number, { readonly shard: ModelStore; readonly epoch: number }>();
  private readonly seqs = new Map<string, number>();
  private draining: readonly string[] = [];
  private started = 0;
  private commits = 0;

  constructor(seed: number, shards: readonly string[] = ['s0', 's1']) {
    this.random = new Random(seed);
    this.scheduler = new Scheduler(this.random.fork('scheduler'));
    this.clock = new SimClock(this.scheduler, this.random.fork('clock'), 1);
    this.shards = shards.map((name) => this.newShard(name));
  }

  newShard(name: string): ModelStore {
    const shard = new ModelStore(this.scheduler, this.random.fork(name), name);
    this.put(shard, 'holdfast/shard-id', this.random.hex(8));
    return shard;
  }

  put(shard: ModelStore, key: string, value: string | Uint8Array): void {
    shard.txn({ compares: [], changes: [{ put: key, value: Buffer.from(value) }] }, 'test');
  }

  async pass(ms: number): Promise<void> {
    await this.scheduler.run(this.scheduler.now + ms);
    for (const { error } of this.scheduler.crashes) throw error;
  }

  /** Writes the records of a slot that begins in the shard or moves there. */
  move(slot: number, shard: ModelStore): void {
    const from = this.homes.get(slot);
    if (from?.shard === shard) return;
    const epoch = (from?.epoch ?? 0) + 1;
    const write = (to: ModelStore | undefined, ...changes: Change[]): unknown =>
      to?.txn({ compares: [], changes }, 'test');
    const moved = encodeRecord({ epoch, shard: shard.name, term: '', checkpoint: null, pending: false });
    write(from?.shard, { delete: slotKey(slot) }, { put: movedKey(slot), value: moved });
    write(
      shard,
      { delete: movedKey(slot) },
      { put: slotKey(slot), value: encodeRecord({ ...NEW_SLOT, epoch }) },
    );
    this.homes.set(slot, { shard, epoch });
  }

  /** Uses up a number of the slot without a record, as a process without an audit trail does. */
  skipRecord(slot: number): void {
    this.numbers.set(slot, (this.numbers.get(slot) ?? 1) + 1);
  }

  /** Commits a grant in each of the slots, which move to the shard first. An unfinished effect continues with the slot's next grant. */
  commit(
    shard: ModelStore,
    slots: readonly number[],
    { term = 'a', isUnfinished = false, name = 'n' } = {},
  ): void {
    const out = new ByteWriter(new Uint8Array(16 + slots.length * (24 + name.length)), 0);
    const now = Math.floor(this.clock.wallMs());
    out.u8(TRAIL_VERSION);
    for (const word of [now % 2 ** 32, now / 2 ** 32, 0]) out.u32(word);
    for (const slot of slots) {
      this.move(slot, shard);
      const number = this.numbers.get(slot) ?? 1;
      this.numbers.set(slot, isUnfinished ? number : number + 1);
      out.u8(TrailKind.granted | (isUnfinished ? TrailFlag.unfinished : 0));
      // After the number: no flags, the fencing token is the number, a TTL that identifies the entry, the name.
      for (const value of [slot, number, 0, 0, 1_000 + this.commits, name.length]) out.varint(value);
      out.copy(Buffer.from(name), 0, name.length);
    }
    const entry = out.bytes.slice(0, out.at);
    const seq = (this.seqs.get(shard.name + term) ?? 0) + 1;
    this.seqs.set(shard.name + term, seq);
    this.commits++;
    this.put(shard, trailKey(term, seq), entry);
    this.chain.stream(shard.name, entry, {
      append: ({ json }) => this.expected.push(Buffer.from(json).toString()),
    });
  }

  entriesIn(shard: ModelStore): KeyValue[] {
    const entries: KeyValue[] = [];
    for (let from = TRAIL_PREFIX; ; from = `${entries.at(-1)!.key}\0`) {
      const page = shard.range(from, prefixEnd(TRAIL_PREFIX), Infinity, false);
      entries.push(...page.entries);
      if (!page.more) return entries;
    }
  }

  /** @param run starts the version that the process has */
  start(run: (process: TrailProcess) => void = (process) => this.runPublisher(process)): TrailProcess {
    const id = `${this.random.hex(2)}-${++this.started}`;
    const domain = new Domain(id);
    const clock = this.clock.for(domain);
    const process: TrailProcess = {
      id,
      domain,
      clock,
      connections: [],
      send: async (texts) => {
        await sleep(clock, this.random.between(1, 30));
        const isLost =
          this.isKafkaDown || process.isCutOffFromKafka || this.random.chance(this.faults.loseRequest);
        if (!isLost) for (const text of texts) this.sent.push({ text, by: id });
        await sleep(clock, this.random.between(1, 30));
        if (isLost || this.random.chance(this.faults.loseReply)) throw new Error('no response from Kafka');
      },
      stageOf: (name) =>
        new Stage(
          name,
          (level, message) => this.logged.push(`${level}: ${message}`),
          () => {},
          (wallMs) => this.reached.set(id, wallMs),
        ),
      onShards: () => {},
      stop: async () => {},
    };
    this.connect(process);
    run(process);
    this.processes.push(process);
    return process;
  }

  kill(process: TrailProcess): void {
    process.domain.kill();
    this.processes = this.processes.filter((other) => other !== process);
  }

  stop(process: TrailProcess): void {
    this.processes = this.processes.filter((other) => other !== process);
    void process.stop().then(() => process.domain.kill());
  }

  setShards(shards: ModelStore[], draining: readonly string[] = []): void {
    const kept = this.shards.filter((shard) => shards.includes(shard)).map(({ name }) => name);
    this.shards = shards;
    this.draining = draining;
    for (const process of this.processes) {
      process.connections = process.connections.filter(({ name }) => kept.includes(name));
      this.connect(process);
      process.onShards(draining);
    }
  }

  setFaults(faults: NetworkFaults): void {
    this.faults = faults;
    for (const { connections } of this.processes)
      for (const connection of connections) connection.faults = faults;
  }

  /** What a consumer has after it has dropped duplicates: the events of each slot, in their order of arrival. */
  get received(): Map<number, string[]> {
    return bySlot([...new Set(this.sent.map(({ text }) => text))]);
  }

  private connect(process: TrailProcess): void {
    const { scheduler, random, faults } = this;
    const added = this.shards
      .filter(({ name }) => !process.connections.some((connection) => connection.name === name))
      .map(
        (shard) =>
          new ModelConnection(scheduler, random.fork(random.hex(4)), shard, process.id, process, faults),
      );
    process.connections = [...process.connections, ...(random.chance(0.5) ? added : added.reverse())];
  }

  senderOf(process: TrailProcess): EventSender {
    return {
      send: ({ bytes, offsets, count }) =>
        process.send(
          Array.from({ length: count }, (_, i) =>
            bytes.toString('utf8', offsets[2 * i + 1], offsets[2 * i + 2]),
          ),
        ),
      sendHeads: (_, text) => process.send([]).then(() => void this.signatures.push(text)),
      close: async () => {},
    };
  }

  /** @param version the classes of another version, if the process is to run that */
  runPublisher(process: TrailProcess, version = { Trimmer, Publisher }): void {
    const { id, clock, stageOf } = process;
    const trimmer = new version.Trimmer([KAFKA_READER], clock, stageOf('backlog'), () => {});
    const publisher = new version.Publisher({
      identity: IDENTITY,
      process: id,
      clock,
      stages: { events: stageOf('kafka'), heads: stageOf('heads') },
      trimmer,
      prober: { probe: () => process.send([]), close: async () => {} },
      openSender: () => this.senderOf(process),
      slotsOwned: (shard) => Number(process.owns?.includes(shard) ?? true),
      onSent: () => {},
    });
    process.onShards = (draining) => {
      const { connections } = process;
      trimmer.setStores(connections);
      publisher.setStores(
        connections,
        connections.filter(({ name }) => !draining.includes(name)),
      );
    };
    process.onShards(this.draining);
    const ended = publisher.run().then(() => trimmer.stop());
    process.stop = () => (publisher.stop(), ended);
  }
}

export function bySlot(texts: readonly string[]): Map<number, string[]> {
  const slots = new Map<number, string[]>();
  for (const text of texts) {
    const { slot } = JSON.parse(text) as AuditEvent;
    if (!slots.has(slot)) slots.set(slot, []);
    slots.get(slot)!.push(text);
  }
  return slots;
}
