import { expect, it } from 'vitest';
import { WorkerLoop } from '../../../src/worker/loop/loop.ts';
import type { WorkerMessage, WorkerOwnership } from '../../../src/worker/channel/messages.ts';
import { BatchBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { WorkerCounters } from '../../../src/platform/metrics/counters.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { CALM, ModelConnection } from '../../sim/world/model-connection.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { Domain, Scheduler } from '../../sim/world/scheduler.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';
import { WorkerRig, SLOTS as SLOTS_OF_RIG, SOON_MS } from '../rig.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

const SLOTS = 4_096;

function acquire(): BatchBytes {
  const op = new Op();
  op.kind = Kind.acquire;
  op.bytes = Buffer.concat([Buffer.from('a'), Buffer.alloc(16, 7)]);
  op.keyLength = 1;
  op.tokenAt = 1;
  op.tokenLength = 16;
  const batch = new BatchBytes(new ArrayBuffer(256));
  writeRecord(batch, op);
  return batch;
}

it('a lease is no longer renewed once a commit has shown that its term is over', async () => {
  const scheduler = new Scheduler(new Random(1));
  const store = new ModelStore(scheduler, new Random(2), 's0');
  const domain = new Domain('worker');
  const clock = new SimClock(scheduler, new Random(3), 1).for(domain);
  const connection = new ModelConnection(scheduler, new Random(4), store, 'worker', { domain, clock }, CALM);
  const random = new Random(5);
  const randomHex = (bytes: number): string => random.hex(bytes);
  const shards = [{ name: 's0', engine: 'etcd', endpoints: [], weight: 1 }] as const;
  const bootstrap = openCluster([connection], { slots: SLOTS, shards }, randomHex);
  await scheduler.run(scheduler.now + 1_000);
  await bootstrap;

  const kept: string[] = [];
  const dropped: string[] = [];
  const messages: WorkerMessage[] = [];
  const worker = new WorkerLoop({
    upgrade: UpgradeGate.opened(),
    worker: 0,
    workers: 1,
    process: { id: 'p', address: '', version: 'test' },
    stores: [connection],
    slots: SLOTS,
    clock,
    keeper: { keep: (_, lease) => kept.push(lease), drop: (_, lease) => dropped.push(lease) },
    counters: new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(1)), ['s0']),
    hasTrail: false,
    requestTimeoutMs: 8_000,
    randomHex,
    emit: (message) => messages.push(message),
    onProgress: () => undefined,
    mainHeartbeat: () => scheduler.now,
  });
  worker.start();
  await scheduler.run(scheduler.now + 1_000);
  const owned = messages.findLast(({ kind }) => kind === 'owned') as WorkerOwnership | undefined;
  expect(owned).toBeDefined();
  expect(kept).toHaveLength(1);

  // The failed commit tells the worker that its term has ended, before its next regular check.
  store.endLease(kept[0], 'test');
  const batch = acquire();
  worker.submit(batch.bytes.buffer as ArrayBuffer, batch.length, owned!.announcement);
  await scheduler.run(scheduler.now + 1_000);
  expect(messages.some(({ kind }) => kind === 'lost')).toBe(true);
  expect(dropped).toContain(kept[0]);
  worker.kill();
});

it('a worker takes no slots while its main thread is stalled, and regains its share afterwards', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [a, b] = workers;
  a.mainStands = true;
  a.endLeases();
  expect(await rig.until(() => b.served.size === SLOTS_OF_RIG, 2 * LIMITS.rebalanceDelayMs)).toBe(true);
  await rig.run(2 * LIMITS.rebalanceDelayMs);
  expect(a.term).toBe('');
  expect(a.served.size).toBe(0);

  a.mainStands = false;
  await rig.run(LIMITS.rebalanceDelayMs + 1_000 + SOON_MS);
  expect(a.served.size).toBeGreaterThan(0);
  rig.check();
});
