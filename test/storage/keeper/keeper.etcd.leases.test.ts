/** Tests on a real etcd which leases the keeper renews. */
import { MessageChannel } from 'node:worker_threads';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { KeeperLoop } from '../../../src/storage/keeper/loop.ts';
import { PortKeeper } from '../../../src/storage/keeper/keeper.ts';
import type * as Keeper from '../../../src/storage/keeper/start.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import type { EtcdStore } from '../../../src/storage/etcd/store.ts';
import { PROVISION_MS, shardOn, startTestShards } from '../../../harness/servers/etcd.ts';
import type { EtcdCluster } from '../../../harness/servers/etcd.ts';
import { respondWith, startMember } from '../etcd/fake-member.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { until } from '../../../harness/patience.ts';

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
/**
 * A lease without renewals is deleted within this time: etcd checks every 500
 * ms, and revoking takes a commit.
 */
const GONE_MS = LIMITS.leaseTtlMs + 2_000;
/** For conditions that must come true at some time. */
const PATIENCE_MS = 30_000;

/** The tests mostly wait for leases, so they run side by side, each with leases of its own. */
const TOGETHER = { concurrent: true };

let clusters: EtcdCluster[] = [];
let stores: EtcdStore[] = [];
let keys = 0;

beforeAll(async () => {
  if (etcdMissing) return;
  clusters = await startTestShards([1, 1, 1]);
  stores = clusters.map((cluster, i) => openEtcdStore(shardOn(cluster, `s${i}`)));
}, PROVISION_MS);
afterAll(async () => {
  for (const store of stores) await store.close();
  for (const cluster of clusters) await cluster.stop();
});

/** A key with its own lease. */
async function leased(store: EtcdStore): Promise<{ lease: string; key: string }> {
  const lease = await store.grantLease(LIMITS.leaseTtlMs);
  const key = `holdfast/term/${++keys}`;
  await store.txn({ compares: [], changes: [{ put: key, value: new Uint8Array(1), lease }] });
  return { lease, key };
}

const lives = async (store: EtcdStore, key: string) => (await store.confirm(key)) > 0;

describe.skipIf(etcdMissing)('the loop', TOGETHER, () => {
  const shards = () => clusters.map((cluster, i) => shardOn(cluster, `s${i}`));

  /**
   * `moving` returns whether a thread makes progress. It is called for each worker, and with the number
   * `workers` for the main thread.
   */
  function start(workers: number, moving: (worker: number) => boolean) {
    const progress = new Int32Array(new SharedArrayBuffer(4 * (workers + 1)));
    const logs: string[] = [];
    const loop = new KeeperLoop(
      shards(),
      progress,
      (_level, message, fields) => logs.push(`${message} ${fields['shard']}`),
      () => {},
    );
    const timer = setInterval(() => {
      for (let worker = 0; worker <= workers; worker++) if (moving(worker)) Atomics.add(progress, worker, 1);
    }, 50);
    const stop = () => {
      clearInterval(timer);
      loop.close();
    };
    return { loop, logs, stop };
  }

  it('renews the leases of workers that make progress, but not those of a stalled worker or dropped ones', async ({
    expect,
  }) => {
    const { loop, logs, stop } = start(3, (worker) => worker !== 1);
    const [kept, still, dropped, gone] = await Promise.all([0, 1, 2, 3].map(() => leased(stores[0])));
    const other = await leased(stores[1]);
    loop.handle({ kind: 'keep', worker: 0, shard: 's0', lease: kept.lease });
    loop.handle({ kind: 'keep', worker: 0, shard: 's1', lease: other.lease });
    loop.handle({ kind: 'keep', worker: 1, shard: 's0', lease: still.lease });
    loop.handle({ kind: 'keep', worker: 0, shard: 's0', lease: dropped.lease });
    loop.handle({ kind: 'keep', worker: 2, shard: 's0', lease: gone.lease });
    loop.handle({ kind: 'drop', worker: 0, shard: 's0', lease: dropped.lease });
    loop.dropWorker(2);
    await sleep(GONE_MS + LIMITS.leaseTtlMs / 2);
    expect(await lives(stores[0], kept.key)).toBe(true);
    expect(await lives(stores[1], other.key)).toBe(true);
    for (const { key } of [still, dropped, gone])
      await until(async () => expect(await lives(stores[0], key)).toBe(false), { timeout: PATIENCE_MS });
    await stores[0].revokeLease(kept.lease);
    await until(() => expect(logs).toContain('a lease has ended s0'), { timeout: PATIENCE_MS });
    stop();
    await until(async () => expect(await lives(stores[1], other.key)).toBe(false), { timeout: PATIENCE_MS });
  });

  it('renews no lease while the main thread is stalled', async ({ expect }) => {
    const { loop, stop } = start(1, (worker) => worker === 0);
    const { lease, key } = await leased(stores[0]);
    loop.handle({ kind: 'keep', worker: 0, shard: 's0', lease });
    await sleep(LIMITS.leaseTtlMs / 2);
    expect(await lives(stores[0], key)).toBe(true);
    await until(async () => expect(await lives(stores[0], key)).toBe(false), { timeout: PATIENCE_MS });
    stop();
  });

  it('a worker that resumes before its lease ends keeps the lease', async () => {
    let paused = false;
    const { loop, stop } = start(1, () => !paused);
    const { lease, key } = await leased(stores[0]);
    loop.handle({ kind: 'keep', worker: 0, shard: 's0', lease });
    for (let i = 0; i < 2; i++) {
      await sleep(1_000);
      paused = true;
      await sleep(LIMITS.leaseTtlMs * 0.6);
      paused = false;
    }
    await sleep(1_000);
    expect(await lives(stores[0], key)).toBe(true);
    stop();
  });

  it('a frozen shard does not affect another, and its leases are renewed again when it is back', async ({
    expect,
  }) => {
    const { loop, logs, stop } = start(1, () => true);
    const [one, two] = [await leased(stores[2]), await leased(stores[1])];
    loop.handle({ kind: 'keep', worker: 0, shard: 's2', lease: one.lease });
    loop.handle({ kind: 'keep', worker: 0, shard: 's1', lease: two.lease });
    await sleep(1_000);
    clusters[2].members[0].pause();
    await sleep(GONE_MS);
    expect(await lives(stores[1], two.key)).toBe(true);
    expect(logs).toContain('cannot renew a lease; trying again s2');
    expect(logs.filter((line) => line.endsWith('s1'))).toEqual([]);
    clusters[2].members[0].resume();
    await until(async () => expect(await stores[2].confirm('holdfast/x').catch(() => -1)).toBe(0), {
      timeout: PATIENCE_MS,
    });
    const again = await leased(stores[2]);
    loop.handle({ kind: 'keep', worker: 0, shard: 's2', lease: again.lease });
    await sleep(GONE_MS);
    expect(await lives(stores[2], again.key)).toBe(true);
    stop();
  });
});

it.concurrent('leases that etcd extends are renewed according to the granted TTL', async () => {
  const sentAt: number[] = [];
  const logs: string[] = [];
  const progress = new Int32Array(new SharedArrayBuffer(8));
  // The worker and the main thread.
  const timer = setInterval(() => [0, 1].forEach((worker) => Atomics.add(progress, worker, 1)), 50);
  let loop: KeeperLoop | undefined;
  await new Promise<void>((resolve, reject) => {
    const port = startMember((stream) => {
      // A LeaseKeepAliveResponse { TTL=3 }: 8 s.
      respondWith(stream, Buffer.from([0x18, 8]));
      if (sentAt.push(performance.now()) === 3) resolve();
    });
    port.then((number) => {
      const endpoints = [`http://127.0.0.1:${number}`];
      const shards = [{ name: 's0', engine: 'etcd', endpoints, weight: 1 }] as const;
      loop = new KeeperLoop(
        shards,
        progress,
        (_level, message) => logs.push(message),
        () => {},
      );
      loop.handle({ kind: 'keep', worker: 0, shard: 's0', lease: '1' });
    }, reject);
  });
  loop?.close();
  clearInterval(timer);
  // The first keep-alive waited for the connection.
  expect(sentAt[2] - sentAt[1]).toBeGreaterThan(1_200);
  expect(logs).toEqual([expect.stringContaining('extends leases to 8 s')]);
});

/** Starts the compiled thread, because Node cannot start a worker from TypeScript. */
const built = new URL('../../../dist/storage/keeper/start.js', import.meta.url);

describe.skipIf(etcdMissing)('the thread', TOGETHER, () => {
  it('renews the leases that workers register, and stops', async ({ expect }) => {
    const { startKeeper } = (await import(built.href)) as typeof Keeper;
    const progress = new SharedArrayBuffer(8);
    const failures: Error[] = [];
    const logs: string[] = [];
    const thread = startKeeper({
      leaseMs: LIMITS.leaseTtlMs,
      shards: [shardOn(clusters[0])],
      progress,
      onLog: ({ message }) => logs.push(message),
      onFailure: (error) => failures.push(error),
    });
    const { port1, port2 } = new MessageChannel();
    thread.addWorker(0, port1);
    const keeper = new PortKeeper(port2, 0);
    // Starting the thread can take longer than a lease lasts. It is up once it reports an unknown lease.
    keeper.keep('s0', '4711');
    await until(() => {
      Atomics.add(new Int32Array(progress), 0, 1);
      return logs.includes('a lease has ended');
    });
    const { lease, key } = await leased(stores[0]);
    keeper.keep('s0', lease);
    await sleep(100);
    for (const until = performance.now() + GONE_MS; performance.now() < until;) {
      Atomics.add(new Int32Array(progress), 0, 1);
      await sleep(50);
    }
    expect(await lives(stores[0], key)).toBe(true);
    port2.close();
    await until(async () => expect(await lives(stores[0], key)).toBe(false), { timeout: PATIENCE_MS });
    await thread.stop();
    expect(failures).toEqual([]);
  });
});
