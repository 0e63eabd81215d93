/** These members compact one key per step, so a hundred keys stand for a large audit backlog. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { type EtcdCluster, shardOn, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { TcpBalancer } from '../../../harness/servers/tcp-balancer.ts';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { type EtcdStore, openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { COMPACTION_KEY } from '../../../src/storage/slots/records.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { setLimits } from '../../worker/rig.ts';

const FINISHED = 'etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count';
const REQUESTED_REVISION = 'etcd_debugging_mvcc_compact_revision';
const CALLS = 'grpc_server_started_total{grpc_method="Compact"';
/** The request, and the barrier. */
const CALLS_PER_COMPACTION = 2;
const SLOW = [
  ['compaction-batch-limit', '1'],
  ['compaction-sleep-interval', '10ms'],
] as const;

async function start(options: Parameters<typeof startTestEtcd>[0] = {}): Promise<EtcdCluster> {
  const cluster = await startTestEtcd(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** Only the last of three members compacts one key per step. */
async function startWithSlowMember(sleep: string): Promise<EtcdCluster> {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  const etcd = await provideProgram('etcd');
  const path = join(folder.path, 'etcd');
  const slowFlags = `--compaction-batch-limit=1 --compaction-sleep-interval=${sleep}`;
  const script = `#!/bin/sh\ncase "$*" in *--name=m2*) slow='${slowFlags}';; esac\nexec '${etcd.path}' "$@" $slow\n`;
  await writeFile(path, script, { mode: 0o755 });
  return start({ members: 3, binary: { ...etcd, path } });
}

function open(cluster: EtcdCluster, endpoints = cluster.endpoints): EtcdStore {
  const store = openEtcdStore(shardOn({ ...cluster, endpoints }));
  onTestFinished(() => store.close());
  return store;
}

async function write(store: EtcdStore, keys = 1): Promise<number> {
  const changes = Array.from({ length: keys }, (_, i) => ({ put: `kept/${i}`, value: Buffer.from('x') }));
  return (await store.txn({ compares: [], changes })).revision;
}

async function metric(url: string, name: string): Promise<number> {
  const lines = (await (await fetch(`${url}/metrics`)).text()).split('\n');
  return Number(
    lines
      .findLast((line) => line.startsWith(name))!
      .split(' ')
      .at(-1),
  );
}

/** Resolves once etcd has begun the compaction, which then takes over a second. */
async function begin({ endpoints: [url] }: EtcdCluster, store: EtcdStore): Promise<void> {
  const revision = await write(store, 100);
  store.compact(revision).catch(() => {});
  await until(async () => (await metric(url, REQUESTED_REVISION)) === revision);
}

/** Asks as the worker does, and checks that the first compaction had finished when the second was requested. */
async function expectSecondWaits({ endpoints: [url] }: EtcdCluster, store: EtcdStore): Promise<void> {
  const revision = await write(store);
  await until(async () => {
    await store.compact(revision).catch(() => {});
    return (await metric(url, REQUESTED_REVISION)) === revision;
  });
  expect(await metric(url, FINISHED)).toBeGreaterThanOrEqual(1);
}

describe.skipIf(etcdMissing)('a compaction waits for', () => {
  it('one that has timed out, without another call to etcd', async () => {
    setLimits({ compactionMsMax: 50, compactionMemberMs: 60_000 });
    const cluster = await start({ settings: SLOW });
    const store = open(cluster);
    await begin(cluster, store);
    await expectSecondWaits(cluster, store);
    expect(await metric(cluster.endpoints[0], CALLS)).toBe(2 * CALLS_PER_COMPACTION);
  });

  it('one of a process that has stopped', async () => {
    setLimits({ compactionMsMax: 50 });
    const cluster = await start({ settings: SLOW });
    const stopped = open(cluster);
    await begin(cluster, stopped);
    await stopped.close();
    await expectSecondWaits(cluster, open(cluster));
  });

  it('one of an older version or an operator, and then leaves the choice of a newer revision', async () => {
    const cluster = await start({ settings: SLOW });
    const [url] = cluster.endpoints;
    const store = open(cluster);
    await store.compact(await write(store));
    const revision = await write(store, 100);
    await fetch(`${url}/v3/kv/compaction`, { method: 'POST', body: JSON.stringify({ revision }) });
    setLimits({ slowCompactionMs: 0 });
    expect(await store.compact(await write(store))).toBe('waited');
    expect([await metric(url, FINISHED), await metric(url, REQUESTED_REVISION)]).toEqual([2, revision]);
  });

  it('the slowest member, but not for one that is down', async () => {
    setLimits({ compactionMemberMs: 60_000 });
    const cluster = await startWithSlowMember('10ms');
    const store = open(cluster);
    await store.compact(await write(store, 100));
    expect(await metric(cluster.endpoints[2], FINISHED)).toBe(1);
    await cluster.members[2].stop();
    await until(async () => store.compact(await write(store)));
    expect(await metric(cluster.endpoints[0], FINISHED)).toBeGreaterThanOrEqual(2);
  });
});

describe.skipIf(etcdMissing)(
  'compactions go on, also after a restart, beside a member that never finishes',
  () => {
    async function expectProgress(cluster: EtcdCluster, endpoints: readonly string[]): Promise<void> {
      setLimits({ compactionMemberMs: 200, slowCompactionMs: 100, compactionMsMax: 2_000 });
      const stopped = open(cluster, endpoints);
      await begin(cluster, stopped);
      await stopped.close();
      const store = open(cluster, endpoints);
      for (let round = 0; round < 3; round++) {
        const revision = await write(store);
        await until(async () => {
          await store.compact(revision).catch(() => {});
          return (await metric(cluster.endpoints[0], REQUESTED_REVISION)) === revision;
        });
      }
      expect(await metric(cluster.endpoints[2], FINISHED)).toBe(0);
    }

    it.each(['first', 'last'])('which is the %s endpoint', async (position) => {
      const cluster = await startWithSlowMember('1h');
      await expectProgress(cluster, position === 'last' ? cluster.endpoints : cluster.endpoints.toReversed());
    });

    it('behind a balancer', async () => {
      const cluster = await startWithSlowMember('1h');
      const balancer = await TcpBalancer.start(
        [2, 2, 0].map((i) => Number(new URL(cluster.endpoints[i]).port)),
      );
      onTestFinished(() => balancer.stop());
      await expectProgress(cluster, [balancer.url]);
    });

    it('among endpoints of which most are dead or hung', async () => {
      const cluster = await startWithSlowMember('1h');
      const hung = createServer((socket) => socket.on('error', () => {}).resume());
      await once(hung.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void hung.close());
      const ports = [(hung.address() as AddressInfo).port, ...(await freePorts(1))];
      await expectProgress(cluster, [
        ...cluster.endpoints.slice(1),
        ...ports.map((port) => `http://127.0.0.1:${port}`),
      ]);
    });
  },
);

describe.skipIf(etcdMissing)('the record of the last compaction', () => {
  it('spares the next process a barrier, and does not keep an idle shard busy', async () => {
    setLimits({ compactionMemberMs: 60_000 });
    const cluster = await start();
    const [first, next] = [open(cluster), open(cluster)];
    await first.compact(await write(first));
    await next.compact(await write(next));
    const { revision } = await next.status();
    await next.compact(revision);
    expect(await metric(cluster.endpoints[0], CALLS)).toBe(2 * CALLS_PER_COMPACTION);
    expect((await next.status()).revision).toBe(revision);
  });

  it.each(['{', 'null', '{"revision":1000000}'])('is replaced if it is %s', async (text) => {
    const store = open(await start());
    const put = { put: COMPACTION_KEY, value: Buffer.from(text) };
    await store.txn({ compares: [], changes: [put] });
    const revision = await write(store);
    await store.compact(revision);
    const { value } = (await store.get(COMPACTION_KEY))!;
    expect(JSON.parse(Buffer.from(value).toString())).toMatchObject({ revision });
  });

  it('tells all processes that a compaction is slow, until one is quick', async () => {
    const cluster = await start({ settings: [...SLOW, ['quota-backend-bytes', String(2 ** 26)]] });
    const [store, other] = [open(cluster), open(cluster)];
    // Just over a quarter of the quota.
    for (let i = 0; i < 18; i++)
      await store.txn({ compares: [], changes: [{ put: `large/${i}`, value: Buffer.alloc(1_000_000) }] });
    const revision = await write(store, 30);
    setLimits({ slowCompactionMs: 100 });
    await store.compact(revision);
    expect((await other.status()).isCompactionSlow).toBe(true);
    setLimits({ slowCompactionMs: 60_000 });
    await store.compact(await write(store));
    expect((await other.status()).isCompactionSlow).toBeUndefined();
  });
});
