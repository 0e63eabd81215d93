/**
 * Runs workers of several processes on one model store, in virtual time. Each process
 * has its own clock, connection and worker, and its lease is renewed while it runs.
 * The test acts as their front: it sends batches and receives all messages of the
 * workers.
 */
import { expect, onTestFinished } from 'vitest';
import type { Clock } from '../../src/platform/clock.ts';
import { WorkerLoop } from '../../src/worker/loop/loop.ts';
import type { ShardPositions } from '../../src/worker/shard/shard-positions.ts';
import type { WorkerMessage } from '../../src/worker/channel/messages.ts';
import { BatchBytes, readRecord, recordBytes, writeRecord } from '../../src/worker/channel/op-record.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { WorkerCounters } from '../../src/platform/metrics/counters.ts';
import { Op } from '../../src/platform/op.ts';
import { OpResponse, FINAL_STATUS_MIN, readResponse } from '../../src/protocol/binary/response.ts';
import { openCluster } from '../../src/storage/slots/bootstrap.ts';
import {
  decodeSlotRecord,
  decodeTermRecord,
  slotKey,
  TERM_PREFIX,
  type SlotRecord,
  type TermRecord,
} from '../../src/storage/slots/records.ts';
import { addressHash, ownerOf } from '../../src/storage/slots/rendezvous.ts';
import { prefixEnd, type ShardStore } from '../../src/storage/store.ts';
import { History } from '../sim/checks/history.ts';
import { CALM, ModelConnection } from '../sim/world/model-connection.ts';
import { ModelStore } from '../sim/world/model-store.ts';
import { Random } from '../../harness/random.ts';
import { Domain, Scheduler } from '../sim/world/scheduler.ts';
import { SimClock } from '../sim/world/sim-clock.ts';
import { checkStores } from '../sim/checks/store-audit.ts';
import { type WorkerOp, opOfWords, type ParsedResponse, parseResponse } from './words.ts';
import type { WorkerDependencies } from '../../src/worker/shard/dependencies.ts';
import type { SiblingMessage } from '../../src/worker/shard/sibling-messages.ts';
import { UpgradeGate } from '../../src/platform/upgrade-gate.ts';

export const SLOTS = 64;
export const REQUEST_TIMEOUT_MS = 8_000;
/** The connection of each process's cache. */
export const CACHE = 99;
/** Longer than a handover of all slots takes in a calm network. */
export const SOON_MS = 400;

export type SlotOp = WorkerOp;

export type SeenMessage = WorkerMessage & { readonly by: RigWorker; readonly at: number };

type Ownership = Extract<WorkerMessage, { readonly kind: 'owned' | 'lost' }>;

type ProcessSettings = Pick<
  WorkerDependencies,
  'hasTrail' | 'trailsRenewals' | 'standbyMemory' | 'memory'
> & {
  failureTimeoutMs?: number;
  worker?: number;
  workers?: number;
};

let lastId = 0;
let stoppedAtMs: number | undefined;
const STOPPED_WALL_MS = 1_760_000_000_000;
/** The first fencing token of every slot, with `stopWallClocks`. */
export const FIRST_TOKEN = STOPPED_WALL_MS * 1_000 + 1;

/**
 * For the rest of the test, the workers' wall clocks stand at one time, so only a slot's first owner raises its counter.
 * A later jump would hide a counter that was lost on its way to the next owner.
 */
export function stopWallClocks(atMs = STOPPED_WALL_MS): void {
  stoppedAtMs = atMs;
  onTestFinished(() => void (stoppedAtMs = undefined));
}

export function withRigWallClock(clock: Clock): Clock {
  const wallMs = stoppedAtMs;
  return wallMs === undefined ? clock : { ...clock, wallMs: () => wallMs };
}

export class WorkerRig {
  readonly scheduler: Scheduler;
  /** The shard that has all slots at first. */
  readonly store: ModelStore;
  readonly stores: ModelStore[];
  readonly workers: RigWorker[] = [];
  /** All messages of all workers, oldest first. */
  readonly heard: SeenMessage[] = [];
  /** Creates the ShardPositions for workers that are started from now on. */
  positionsOf: ((store: ShardStore, clock: Clock) => ShardPositions) | undefined;
  private readonly random: Random;

  /** For a shut gate, replace it before the workers start. */
  upgrade = UpgradeGate.opened();

  private constructor(seed: number, shards: number) {
    this.random = new Random(seed);
    this.scheduler = new Scheduler(this.random.fork('scheduler'));
    this.store = new ModelStore(this.scheduler, this.random.fork('store'), 's0');
    this.stores = [this.store];
    for (let i = 1; i < shards; i++)
      this.stores.push(new ModelStore(this.scheduler, this.random.fork(`store ${i}`), `s${i}`));
  }

  /** Creates a cluster of SLOTS slots in its first shard. No worker serves it yet. */
  static async begin(seed = 1, shardCount = 1): Promise<WorkerRig> {
    const rig = new WorkerRig(seed, shardCount);
    const { connections } = rig.connect('birth', new Domain('birth'));
    const shards = rig.stores.map(
      ({ name }, i) => ({ name, engine: 'etcd', endpoints: [], weight: i === 0 ? 1 : 0 }) as const,
    );
    const random = rig.random.fork('birth');
    const opened = openCluster(connections, { slots: SLOTS, shards }, (bytes) => random.hex(bytes));
    await rig.run(1_000);
    await opened;
    return rig;
  }

  /** Starts two or more workers of different processes and waits until the slots are balanced. */
  static async resolved(...processes: readonly string[]): Promise<{ rig: WorkerRig; workers: RigWorker[] }> {
    const rig = await WorkerRig.begin();
    const workers = processes.map((process) => rig.start(process));
    await rig.run(LIMITS.rebalanceDelayMs + 1_000 + SOON_MS);
    for (const worker of workers) expect(worker.served.size).toBeGreaterThan(0);
    return { rig, workers };
  }

  /** Starts a process with one worker. */
  start(process: string, settings: ProcessSettings = { hasTrail: true }): RigWorker {
    const worker = new RigWorker(this, process, this.random.fork(process), settings);
    this.workers.push(worker);
    return worker;
  }

  /** Starts a process with several workers. */
  startWorkers(process: string, workers: number): RigWorker[] {
    for (let worker = 0; worker < workers; worker++) {
      const random = this.random.fork(`${process} ${worker}`);
      this.workers.push(new RigWorker(this, process, random, { hasTrail: true, worker, workers }));
    }
    return this.workers.slice(-workers);
  }

  connect(
    name: string,
    domain: Domain,
  ): { connection: ModelConnection; connections: ModelConnection[]; clock: SimClock } {
    const clock = new SimClock(this.scheduler, this.random.fork(`${name} clock`), 1);
    const host = { domain, clock: clock.for(domain) };
    const network = this.random.fork(`${name} network`);
    const connections = this.stores.map(
      (store) => new ModelConnection(this.scheduler, network, store, name, host, { ...CALM }),
    );
    return { connection: connections[0], connections, clock };
  }

  get now(): number {
    return this.scheduler.now;
  }

  async run(ms: number): Promise<void> {
    await this.scheduler.run(this.scheduler.now + ms);
  }

  /** Runs in steps of `everyMs` until `done` is true. Returns false if that did not happen within `ms`. */
  async until(done: () => boolean, ms: number, everyMs = 1): Promise<boolean> {
    for (const end = this.now + ms; !done() && this.now < end;) await this.run(everyMs);
    return done();
  }

  record(slot: number): SlotRecord {
    return decodeSlotRecord(this.store.get(slotKey(slot))!.value);
  }

  /** The slots whose records name this term as the owner. */
  owned(term: string): number[] {
    return allSlots().filter((slot) => this.record(slot).owner === term);
  }

  terms(): Map<string, TermRecord> {
    const { entries } = this.store.range(TERM_PREFIX, prefixEnd(TERM_PREFIX), 1_000, false);
    return new Map(entries.map(({ key, value }) => [key.slice(TERM_PREFIX.length), decodeTermRecord(value)]));
  }

  /** Calls `then` during the write after which the slot's record first matches `is`. */
  atRecord(slot: number, is: (record: SlotRecord) => boolean, then: () => void): void {
    const watcher = (): void => {
      if (!is(this.record(slot))) return;
      this.store.watchers.delete(watcher);
      then();
    };
    this.store.watchers.add(watcher);
  }

  /** Checks the rules that hold in every test. Call it last. */
  check(): void {
    expect(checkStores(this.stores, new History(), { honestClocks: false, prompt: false })).toEqual([]);
    this.checkRun();
  }

  /** Like `check`, but without the content of the store. */
  checkRun(): void {
    expect(this.scheduler.crashes).toEqual([]);
    for (const worker of this.workers)
      expect(worker.connections.flatMap(({ misuses }) => misuses)).toEqual([]);
    const errors = this.heard.filter((message) => message.kind === 'log' && message.level === 'error');
    expect(errors).toEqual([]);
    for (const worker of this.workers) worker.kill();
  }
}

/** The worker that should own the slot when `workers` are the serving ones. */
export function plannedWorker(slot: number, workers: readonly RigWorker[]): RigWorker {
  const names = workers.map(({ name }) => `${addressHash(`${name}:1`)}/0`);
  return workers[names.indexOf(ownerOf(slot, names)!)];
}

export class RigWorker {
  readonly name: string;
  readonly worker: WorkerLoop;
  readonly domain: Domain;
  readonly connection: ModelConnection;
  /** By shard. The first is `connection`. */
  readonly connections: ModelConnection[];
  readonly clock: SimClock;
  readonly counterBytes: SharedArrayBuffer;
  readonly counters: WorkerCounters;
  /**
   * The slots that the worker serves according to its announcements, and the number of
   * the last announcement.
   */
  readonly served = new Set<number>();
  seen = 0;
  /** Simulates that the main thread of the process is blocked. */
  mainStands = false;
  private heartbeat = 0;
  /** Final responses, by op id. */
  readonly responses = new Map<number, ParsedResponse>();
  /** Responses that are not final. */
  readonly events: ParsedResponse[] = [];
  readonly bounced: number[] = [];
  /** How long its messages take to the other workers of its process. */
  broadcastDelayMs = 0.1;
  private broadcastAt = 0;
  isDead = false;
  progress = 0;
  private readonly listeners = new Map<number, (said: ParsedResponse) => void>();
  private readonly rig: WorkerRig;
  private readonly leases = new Set<string>();
  private readonly response = new OpResponse();

  constructor(rig: WorkerRig, process: string, random: Random, settings: ProcessSettings) {
    this.rig = rig;
    this.name = process;
    this.domain = new Domain(process);
    const { connection, connections, clock } = rig.connect(process, this.domain);
    const shards = rig.stores.map(({ name }) => name);
    this.counterBytes = new SharedArrayBuffer(WorkerCounters.bytes(shards.length));
    this.counters = new WorkerCounters(this.counterBytes, shards);
    this.connections = connections;
    this.connection = connection;
    this.clock = clock;
    this.worker = new WorkerLoop({
      upgrade: rig.upgrade,
      worker: settings.worker ?? 0,
      workers: settings.workers ?? 1,
      process: {
        id: process,
        address: `${process}:1`,
        version: 'test',
        ...(settings.failureTimeoutMs && { failureTimeoutMs: settings.failureTimeoutMs }),
      },
      stores: connections,
      ...(rig.positionsOf && { positions: rig.positionsOf(connection, clock.for(this.domain)) }),
      slots: SLOTS,
      clock: withRigWallClock(clock.for(this.domain)),
      keeper: {
        keep: (_, lease) => void this.leases.add(lease),
        drop: (_, lease) => void this.leases.delete(lease),
      },
      counters: this.counters,
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      hasTrail: settings.hasTrail,
      trailsRenewals: settings.trailsRenewals ?? false,
      standbyMemory: settings.standbyMemory,
      memory: settings.memory,
      cacheConnection: CACHE,
      randomHex: (bytes) => random.hex(bytes),
      emit: (message) => this.receive(structuredClone(message)),
      broadcast: settings.workers === undefined ? undefined : (message) => this.broadcast(message),
      onProgress: () => void this.progress++,
      mainHeartbeat: () => (this.mainStands ? this.heartbeat : ++this.heartbeat),
    });
    this.worker.start();
    this.beat();
  }

  /** The worker's living term; '' if it has none. */
  get term(): string {
    for (const [id, { process, lane }] of this.rig.terms())
      if (process === this.name && lane === this.worker.host.worker) return id;
    return '';
  }

  get announcements(): Ownership[] {
    const { heard } = this.rig;
    return heard.filter(
      (said) => said.by === this && (said.kind === 'owned' || said.kind === 'lost'),
    ) as (Ownership & SeenMessage)[];
  }

  said<K extends WorkerMessage['kind']>(
    kind: K,
  ): (Extract<WorkerMessage, { readonly kind: K }> & SeenMessage)[] {
    return this.rig.heard.filter((said) => said.by === this && said.kind === kind) as (Extract<
      WorkerMessage,
      { readonly kind: K }
    > &
      SeenMessage)[];
  }

  /**
   * Sends ops in one batch and returns their ids. The front has seen announcements
   * up to `seen` and received the ops `ageMs` ago.
   */
  send(ops: readonly SlotOp[], seen = this.seen, ageMs = 0): number[] {
    const ids: number[] = [];
    const records: Op[] = ops.map((words) => {
      const op = opOfWords(words);
      op.id = words.id ?? ++lastId;
      op.connection = words.connection ?? 1;
      op.receivedAt = this.clock.now() - ageMs;
      ids.push(op.id);
      return op;
    });
    const size = records.reduce((sum, op) => sum + recordBytes(op), 0);
    const batch = new BatchBytes(new ArrayBuffer(size));
    for (const op of records) writeRecord(batch, op);
    this.worker.submit(batch.bytes.buffer as ArrayBuffer, batch.length, seen);
    return ids;
  }

  /** Calls `listener` with every response to the op `id`. */
  onResponse(id: number, listener: (said: ParsedResponse) => void): void {
    this.listeners.set(id, listener);
  }

  /** Sends one op and waits for its response. */
  async ask(op: SlotOp): Promise<ParsedResponse> {
    const [id] = this.send([op]);
    const responded = await this.rig.until(() => this.responses.has(id), 2 * REQUEST_TIMEOUT_MS, 0.5);
    expect(responded, `${op.kind} ${op.name} at ${this.name} got no response`).toBe(true);
    return this.responses.get(id)!;
  }

  /** Simulates kill -9. The lease lasts until it expires. */
  kill(): void {
    this.isDead = true;
    this.worker.kill();
    this.domain.kill();
    this.leases.clear();
  }

  /** Simulates kill -9, and ends the lease at once. */
  killWithLease(): void {
    const leases = [...this.leases];
    this.kill();
    this.endLeases(leases);
  }

  endLeases(leases: Iterable<string> = [...this.leases]): void {
    for (const lease of leases) for (const store of this.rig.stores) store.endLease(lease, 'test');
  }

  /** Simulates the keeper thread, which renews leases even while the worker is blocked. */
  private beat(): void {
    this.rig.scheduler.after(LIMITS.leaseTtlMs / 4, `${this.name} keeps its lease`, () => {
      for (const lease of this.leases) for (const store of this.rig.stores) store.keepAlive(lease);
      this.beat();
    });
  }

  private broadcast(message: SiblingMessage): void {
    const { workers, scheduler, now } = this.rig;
    this.broadcastAt = Math.max(this.broadcastAt + 1e-6, now + this.broadcastDelayMs);
    for (const { worker, domain } of workers.filter((one) => one.name === this.name && one !== this)) {
      const copy = structuredClone(message);
      scheduler.after(this.broadcastAt - now, `${this.name} broadcasts`, () => worker.receive(copy), domain);
    }
  }

  private receive(message: WorkerMessage): void {
    this.rig.heard.push({ ...message, by: this, at: this.rig.now });
    if (message.kind === 'owned' || message.kind === 'lost') {
      expect(message.announcement).toBe(this.seen + 1);
      this.seen = message.announcement;
      for (const slot of message.slots) {
        expect(this.served.has(slot), `${message.kind} slot ${slot}`).toBe(message.kind === 'lost');
        if (message.kind === 'owned') this.served.add(slot);
        else this.served.delete(slot);
      }
    } else if (message.kind === 'bounced') {
      this.readBounced(message.buffer, message.length);
    } else if (message.kind === 'responses') {
      this.readResponses(message.buffer, message.length);
    }
  }

  private readBounced(buffer: ArrayBuffer, length: number): void {
    const batch = new BatchBytes(buffer, length);
    const op = new Op();
    for (let at = 0; at < length;) {
      at = readRecord(batch, at, op);
      expect(this.responses.has(op.id)).toBe(false);
      this.bounced.push(op.id);
    }
  }

  private readResponses(buffer: ArrayBuffer, length: number): void {
    const bytes = { bytes: new Uint8Array(buffer), view: new DataView(buffer), length };
    for (let at = 0; at < length;) {
      const connection = bytes.view.getUint32(at, true);
      const end = at + 8 + bytes.view.getUint32(at + 4, true);
      at += 8;
      while (at < end) {
        at = readResponse(bytes, at, this.response);
        const said = parseResponse(bytes, this.response, connection, this.rig.now);
        expect(this.responses.has(said.id), `a response to op ${said.id} after its last one`).toBe(false);
        if (said.status < FINAL_STATUS_MIN) this.events.push(said);
        else this.responses.set(said.id, said);
        this.listeners.get(said.id)?.(said);
      }
    }
  }
}

/** Changes limits for the rest of the test. */
export function setLimits(bounds: Partial<Record<keyof typeof LIMITS, number>>): void {
  const limits = LIMITS as Record<keyof typeof LIMITS, number>;
  const before = { ...LIMITS };
  Object.assign(limits, bounds);
  onTestFinished(() => void Object.assign(limits, before));
}

export function allSlots(): number[] {
  return Array.from({ length: SLOTS }, (_, slot) => slot);
}

export function acquire(slot: number, token: string, more: Partial<WorkerOp> = {}): SlotOp {
  return { kind: 'acquire', slot, name: `lock ${slot}`, token, ttlMs: 30_000, ...more };
}
