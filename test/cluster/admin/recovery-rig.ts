/** One worker on three model stores, in virtual time, with clients that check every grant. */
import { expect } from 'vitest';
import { type Clock, sleep } from '../../../src/platform/clock.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { WorkerCounters } from '../../../src/platform/metrics/counters.ts';
import { OpResponse, readResponse } from '../../../src/protocol/binary/response.ts';
import type { ShardTargets } from '../../../src/storage/slots/target-shards.ts';
import type { ShardPosition } from '../../../src/storage/slots/positions.ts';
import type { WorkerMessage } from '../../../src/worker/channel/messages.ts';
import { BatchBytes, recordBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { WorkerLoop } from '../../../src/worker/loop/loop.ts';
import { ShardPositions } from '../../../src/worker/shard/shard-positions.ts';
import { CALM, ModelConnection } from '../../sim/world/model-connection.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { Domain, Scheduler } from '../../sim/world/scheduler.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';
import { acquire, REQUEST_TIMEOUT_MS } from '../../worker/rig.ts';
import { opOfWords } from '../../worker/words.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

export const SLOTS = 12;
export const TTL_MS = 3_000;
const NAMES = ['s0', 's1', 's2'];
export const SHARDS = NAMES.map((name) => ({ name, engine: 'etcd', endpoints: [], weight: 1 }) as const);

export class RecoveryRig {
  readonly random: Random;
  readonly scheduler: Scheduler;
  readonly stores: ModelStore[];
  /** The process's data folder. */
  readonly positions = new Map<string, ShardPosition>();
  readonly violations: string[] = [];
  private readonly machine: SimClock;
  private process: { domain: Domain; worker: WorkerLoop } | undefined;
  private targets: ShardTargets = { shards: SHARDS, movesPerSecond: 0 };
  private seen = 0;
  private readonly sent: { slot: number; at: number }[] = [];
  /** The last grant of each slot's only lock. `at` is when its request was sent. */
  private readonly grants = Array.from({ length: SLOTS }, () => ({ token: 0, at: -Infinity }));

  constructor(seed: number) {
    this.random = new Random(seed);
    this.scheduler = new Scheduler(this.random.fork('scheduler'));
    this.stores = NAMES.map((name) => new ModelStore(this.scheduler, this.random.fork(name), name));
    this.machine = new SimClock(this.scheduler, this.random.fork('clock'), 1);
  }

  connect(): { domain: Domain; clock: Clock; connections: ModelConnection[] } {
    const domain = new Domain(this.random.hex(8));
    const host = { domain, clock: this.machine.for(domain) };
    const random = this.random.fork(domain.name);
    const connections = this.stores.map(
      (store) => new ModelConnection(this.scheduler, random, store, domain.name, host, { ...CALM }),
    );
    return { ...host, connections };
  }

  start(): void {
    const { domain, clock, connections } = this.connect();
    const leases = NAMES.map(() => new Set<string>());
    const files = {
      read: async (id: string) => this.positions.get(id),
      write: async (position: ShardPosition) => void this.positions.set(position.id, position),
    };
    const worker = new WorkerLoop({
      upgrade: UpgradeGate.opened(),
      worker: 0,
      workers: 1,
      process: { id: domain.name, address: 'process:1', version: 'test' },
      stores: connections,
      positions: new ShardPositions(connections, files, clock, () => this.random.hex(8)),
      slots: SLOTS,
      clock,
      keeper: {
        keep: (shard, lease) => void leases[NAMES.indexOf(shard)].add(lease),
        drop: (shard, lease) => void leases[NAMES.indexOf(shard)].delete(lease),
      },
      counters: new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(NAMES.length)), NAMES),
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      hasTrail: true,
      trailsRenewals: false,
      cacheConnection: 0,
      randomHex: (bytes) => this.random.hex(bytes),
      emit: (message) => this.receive(message),
      onProgress: () => undefined,
      mainHeartbeat: () => this.scheduler.now,
    });
    this.process = { domain, worker };
    this.seen = 0;
    worker.start();
    worker.setShardTargets(this.targets);
    const run = async (): Promise<void> => {
      for (;;) {
        for (const [i, own] of leases.entries()) for (const lease of own) this.stores[i].keepAlive(lease);
        this.acquireAll(worker, clock);
        await sleep(clock, LIMITS.termPollMs);
      }
    };
    void run();
  }

  kill(): void {
    this.process!.worker.kill();
    this.process!.domain.kill();
  }

  setShardTargets(targets: ShardTargets): void {
    this.targets = targets;
    this.process!.worker.setShardTargets(targets);
  }

  async run(ms: number): Promise<void> {
    await this.scheduler.run(this.scheduler.now + ms);
  }

  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => (isDone = true));
    await this.until('the command ends', () => isDone);
    return work;
  }

  async untilAllGranted(): Promise<void> {
    const from = this.scheduler.now;
    await this.until('every lock is granted', () => this.grants.every(({ at }) => at >= from));
  }

  private async until(what: string, isDone: () => boolean): Promise<void> {
    for (const end = this.scheduler.now + 60_000; !isDone() && this.scheduler.now < end;) await this.run(20);
    expect(isDone(), what).toBe(true);
  }

  private acquireAll(worker: WorkerLoop, clock: Clock): void {
    for (let slot = 0; slot < SLOTS; slot++) {
      const op = opOfWords(acquire(slot, this.random.hex(12), { ttlMs: TTL_MS }));
      op.id = this.sent.push({ slot, at: this.scheduler.now });
      op.connection = 1;
      op.receivedAt = clock.now();
      const batch = new BatchBytes(new ArrayBuffer(recordBytes(op)));
      writeRecord(batch, op);
      worker.submit(batch.bytes.buffer as ArrayBuffer, batch.length, this.seen);
    }
  }

  private receive(message: WorkerMessage): void {
    if (message.kind === 'owned' || message.kind === 'lost') this.seen = message.announcement;
    if (message.kind !== 'responses') return;
    const { buffer, length } = message;
    const source = { bytes: new Uint8Array(buffer), view: new DataView(buffer), length };
    const response = new OpResponse();
    // Each group of responses begins with its connection and its length.
    for (let at = 0, end = 0; at < length;) {
      if (at === end) [at, end] = [at + 8, at + 8 + source.view.getUint32(at + 4, true)];
      at = readResponse(source, at, response);
      if (response.status === 201) this.granted(response);
    }
  }

  private granted({ id, fencingToken: token }: OpResponse): void {
    const { slot, at } = this.sent[id - 1];
    const before = this.grants[slot];
    if (this.scheduler.now < before.at + TTL_MS) this.violations.push(`slot ${slot}: two holders`);
    if (token <= before.token) this.violations.push(`slot ${slot}: token ${token} after ${before.token}`);
    this.grants[slot] = { token, at };
  }
}
