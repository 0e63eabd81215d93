/**
 * `npm run bench -- lane`: measures the CPU time of a worker for each op,
 * without sockets and without a real store. One thread makes batches of ops on
 * random locks (acquires and releases, renewals, or reads) and hands them to the
 * worker as fast as it responds. Commits are not written but take a fixed time, so
 * that batches are as large as they are over etcd.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock } from '../../../src/platform/clock.ts';
import { WorkerLoop } from '../../../src/worker/loop/loop.ts';
import type { WorkerMessage } from '../../../src/worker/channel/messages.ts';
import { BatchBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { WorkerCounters } from '../../../src/platform/metrics/counters.ts';
import { Kind, Op, OpFlag } from '../../../src/platform/op.ts';
import { openStore } from '../../../src/storage/open.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import { hashBytes, type HashKey, parseHashKey, slotOf } from '../../../src/storage/slots/hash.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

const NAMES = 131_072;
const NAME_BYTES = 21;
const TOKEN_BYTES = 16;
const OPS_PER_BATCH = 64;
/** Longer than a worker remembers ended tokens, so that it has as many of them as in production. */
const WARM_UP_S = 18;

const shard = { name: 's0', engine: 'embedded', endpoints: [], weight: 1 } as const;

/** Prepared ops on all names in random order; `write` puts the next of them into a batch. */
class Feed {
  private readonly strings = new Uint8Array(NAMES * (NAME_BYTES + TOKEN_BYTES));
  private readonly view = new DataView(this.strings.buffer);
  private readonly hashes = new Uint32Array(NAMES);
  private readonly op = new Op();
  private id = 0;

  constructor(key: HashKey) {
    const order = Uint32Array.from({ length: NAMES }, (_, i) => i);
    for (let i = NAMES - 1; i > 0; i--) {
      const j = Math.floor(Math.random() * (i + 1));
      [order[i], order[j]] = [order[j], order[i]];
    }
    order.forEach((name, i) => {
      const at = i * (NAME_BYTES + TOKEN_BYTES);
      this.strings.set(Buffer.from(`load/${String(name).padStart(NAME_BYTES - 5, '0')}`), at);
      this.hashes[i] = hashBytes(this.strings, at, NAME_BYTES, key);
    });
    this.op.bytes = this.strings;
    this.op.keyLength = NAME_BYTES;
    this.op.tokenLength = TOKEN_BYTES;
    this.op.ttlMs = 30_000;
    this.op.connection = 1;
    if (process.argv.includes('--events')) {
      this.op.flags = OpFlag.events;
      this.op.origin = 1;
    }
  }

  /** Ops of `kind` for the `n`th and the following locks of an endless round over all names. */
  write(batch: BatchBytes, kind: Kind, n: number): void {
    const { op } = this;
    op.receivedAt = systemClock.now();
    op.kind = kind;
    for (let i = n; i < n + OPS_PER_BATCH; i++) {
      const index = i % NAMES;
      op.keyAt = index * (NAME_BYTES + TOKEN_BYTES);
      op.tokenAt = op.keyAt + NAME_BYTES;
      if (kind === Kind.acquire) {
        this.view.setUint32(op.tokenAt, Math.imul(i, 0x9e3779b1));
        this.view.setUint32(op.tokenAt + 4, Math.floor(i / NAMES));
      }
      op.hash = this.hashes[index];
      op.slot = slotOf(op.hash, LIMITS.slots);
      op.id = this.id = (this.id + 1) >>> 0;
      writeRecord(batch, op);
    }
  }
}

/** The same store, except that a commit writes nothing and takes `commitMs`. */
function withoutJournal(store: ShardStore, commitMs: number): ShardStore {
  let revision = 0;
  let term = { key: '', value: new Uint8Array() };
  const own: Partial<ShardStore> = {
    commit: async ({ expectedRevision, termKey, termValue }) => {
      if (commitMs > 0) await sleep(commitMs);
      revision = expectedRevision + 1;
      term = { key: termKey, value: termValue.slice() };
      return { succeeded: true, revision };
    },
    // A store that doesn't know the last commit would be taken for an older copy of itself.
    changedAfter: async (from, to, after, limit) => {
      const page = await store.changedAfter(from, to, after, limit);
      const entries = page.entries.map((entry) =>
        entry.key === term.key ? { ...entry, ...term, modRevision: revision } : entry,
      );
      return { ...page, entries, revision: Math.max(page.revision, revision) };
    },
    confirm: async (key) => {
      await sleep(commitMs);
      return revision || store.confirm(key);
    },
  };
  return new Proxy(store, {
    get(target, name) {
      const value: unknown = Reflect.get(own, name) ?? Reflect.get(target, name);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

class Bed {
  worker!: WorkerLoop;
  owned = 0;
  rejections = 0;
  private responses = 0;
  private feed!: Feed;
  private sent = 0;
  private onResponses = (): void => {};
  private readonly openOps: number;

  constructor(openOps: number) {
    this.openOps = openOps;
  }

  async start(folder: string, commitMs: number): Promise<void> {
    const store = openStore(shard, folder);
    const cluster = await openCluster([store], { slots: LIMITS.slots, shards: [shard] }, (bytes) =>
      randomBytes(bytes).toString('hex'),
    );
    this.feed = new Feed(parseHashKey(cluster.hashKey));
    this.worker = new WorkerLoop({
      upgrade: UpgradeGate.opened(),
      worker: 0,
      workers: 1,
      process: { id: 'bench', address: '', version: '0' },
      stores: [withoutJournal(store, commitMs)],
      slots: LIMITS.slots,
      clock: systemClock,
      keeper: { keep() {}, drop() {} },
      counters: new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(1)), ['s0']),
      requestTimeoutMs: LIMITS.requestTimeoutMsDefault,
      hasTrail: process.argv.includes('--audit'),
      randomHex: (bytes) => randomBytes(bytes).toString('hex'),
      emit: (message) => this.receive(message),
      onProgress() {},
      mainHeartbeat: () => systemClock.now(),
    });
    this.worker.start();
    while (this.owned < LIMITS.slots) await sleep(20);
  }

  private receive(message: WorkerMessage): void {
    if (message.kind === 'owned') this.owned += message.slots.length;
    if (message.kind !== 'responses') return;
    this.worker.buffers.give(message.buffer);
    const view = new DataView(message.buffer);
    for (let at = 0; at < message.length;) {
      const end = at + 8 + view.getUint32(at + 4, true);
      for (at += 8; at < end; at += view.getUint16(at, true)) {
        this.responses++;
        if (view.getUint16(at + 8, true) >= 400) this.rejections++;
      }
    }
    this.onResponses();
  }

  send(kind: Kind, n: number): void {
    const buffer = this.worker.buffers.take(LIMITS.batchSealBytes);
    const batch = new BatchBytes(buffer);
    this.feed.write(batch, kind, n);
    this.worker.submit(buffer, batch.length, Number.MAX_SAFE_INTEGER);
  }

  /**
   * Keeps `openOps` ops in flight; `next(i)` sends batch i. Returns the completed ops/s, and the
   * CPU time per op in µs.
   */
  async run(seconds: number, next: (i: number) => void): Promise<{ rate: number; cpuUs: number }> {
    const started = systemClock.now();
    const before = this.responses;
    const cpu = process.cpuUsage();
    while (systemClock.now() < started + 1_000 * seconds) {
      for (let i = 0; i < 16 && this.sent - this.responses < this.openOps; i++) {
        next(this.sent / OPS_PER_BATCH);
        this.sent += OPS_PER_BATCH;
      }
      // Polling while all ops are in flight would count as CPU time of the worker.
      const isFull = this.sent - this.responses >= this.openOps;
      await new Promise<void>((resolve) => (isFull ? (this.onResponses = resolve) : setImmediate(resolve)));
    }
    const used = process.cpuUsage(cpu);
    const ops = this.responses - before;
    return { rate: ops / seconds, cpuUs: (used.user + used.system) / ops };
  }
}

const command = scenarioCommand('lane')
  .argument('[kind]', 'pairs, renew or get', 'pairs')
  .argument('[seconds]', 'measured time', number, 8)
  .argument('[open-ops]', 'ops in flight', number, 4_096)
  .argument('[commit-ms]', 'duration of a commit', number, 2)
  .option('--audit', 'write the audit trail')
  .option('--events', 'subscribe to the loss of claims')
  .parse();
const [kind, seconds, openOps, commitMs] = command.processedArgs as [string, number, number, number];
await runScenario(command, async ({ folder }) => {
  const bed = new Bed(openOps);
  await bed.start(folder, commitMs);
  const held = openOps / OPS_PER_BATCH + 1;
  const pairs = (i: number) => {
    const n = Math.floor(i / 2);
    if (i % 2 === 0) bed.send(Kind.acquire, n * OPS_PER_BATCH);
    else bed.send(n < held ? Kind.get : Kind.release, Math.max(0, n - held) * OPS_PER_BATCH);
  };
  const one = kind === 'renew' ? Kind.renew : Kind.get;
  if (kind !== 'pairs') {
    for (let i = 0; i < NAMES; i += OPS_PER_BATCH) {
      bed.send(Kind.acquire, i);
      if (i % 4_096 === 0) await sleep(10);
    }
  }
  const next = kind === 'pairs' ? pairs : (i: number) => bed.send(one, i * OPS_PER_BATCH);
  await bed.run(kind === 'pairs' ? WARM_UP_S : 3, next);
  const { rate, cpuUs } = await bed.run(seconds, next);
  if (bed.rejections > 0) throw new Error(`${bed.rejections} ops were rejected`);
  console.log(`${kind}: ${Math.round(rate)} ops/s, ${cpuUs.toFixed(2)} µs of CPU time per op`);
  bed.worker.kill();
  return { kind, rate, cpuUs };
});
process.exit(0);
