import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ShardsFile } from '../../../src/platform/config/shards.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { eachEntry, ShardError, type ShardStore } from '../../../src/storage/store.ts';
import {
  ClusterMismatch,
  ClusterUnreachable,
  openCluster,
  checkAllJoined,
} from '../../../src/storage/slots/bootstrap.ts';
import {
  CLUSTER_KEY,
  decodeClusterRecord,
  encodeRecord,
  PLAN_KEY,
  SLOT_PREFIX,
  slotKey,
} from '../../../src/storage/slots/records.ts';
import { encodePlan } from '../../../src/storage/slots/shards-plan.ts';
import { usePatientDisk } from '../patient-disk.ts';

usePatientDisk();

const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');

function targetFor(...names: string[]): ShardsFile {
  return {
    slots: 4096,
    shards: names.map((name) => ({ name, engine: 'embedded', endpoints: [], weight: 1 })),
  };
}

async function slotsIn(store: ShardStore): Promise<Set<number>> {
  const slots = new Set<number>();
  await eachEntry(store, SLOT_PREFIX, { keysOnly: true }, ({ key }) =>
    slots.add(Number(key.slice(SLOT_PREFIX.length))),
  );
  return slots;
}

describe('openCluster', () => {
  let folder: string;
  let a: ShardStore;
  let b: ShardStore;
  const opened: ShardStore[] = [];

  function open(name: string, place = name): ShardStore {
    const store = openEmbeddedStore({ name, folder: join(folder, place) });
    opened.push(store);
    return store;
  }

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-bootstrap-'));
    a = open('a');
    b = open('b');
  });

  afterEach(async () => {
    await Promise.all(opened.splice(0).map((store) => store.close()));
    rmSync(folder, { recursive: true, force: true });
  });

  it('a new shard that was passed over is a reason to retry, not a loss of data', async () => {
    await openCluster([a], targetFor(a.name), randomHex);
    await expect(checkAllJoined([a, b])).rejects.toThrow(ShardError);
  });

  it('gives every slot one home, once', async () => {
    const cluster = await openCluster([a, b], targetFor('a', 'b'), randomHex);
    const inA = await slotsIn(a);
    const inB = await slotsIn(b);
    expect(inA.size + inB.size).toBe(4096);
    for (const slot of inA) expect(inB.has(slot)).toBe(false);
    expect(inA.size / 4096).toBeGreaterThan(0.4);
    expect(inA.size / 4096).toBeLessThan(0.6);
    const again = await openCluster([b, a], targetFor('b', 'a'), randomHex);
    expect(again.id).toBe(cluster.id);
    expect(await slotsIn(a)).toEqual(inA);
  });

  it('gives the same cluster to two processes that bootstrap at the same time', async () => {
    const other = [open('a', 'a'), open('b', 'b')];
    const [one, two] = await Promise.all([
      openCluster([a, b], targetFor('a', 'b'), randomHex),
      openCluster(other, targetFor('a', 'b'), randomHex),
    ]);
    expect(one.id).toBe(two.id);
    expect((await slotsIn(a)).size + (await slotsIn(b)).size).toBe(4096);
  });

  it('finishes an interrupted bootstrap with the plan of the process that began it', async () => {
    const cluster = await openCluster([a, b], targetFor('a', 'b'), randomHex);
    const inA = await slotsIn(a);
    const missing = [...inA].slice(0, 300);
    for (const store of [a, b]) {
      const record = decodeClusterRecord((await store.get(CLUSTER_KEY))!.value);
      await store.txn({
        compares: [],
        changes: [{ put: CLUSTER_KEY, value: encodeRecord({ ...record, born: false }) }],
      });
    }
    for (const slot of missing) await a.txn({ compares: [], changes: [{ delete: slotKey(slot) }] });
    const heavier: ShardsFile = {
      slots: 4096,
      shards: targetFor('a', 'b').shards.map((shard) => ({ ...shard, weight: shard.name === 'a' ? 9 : 1 })),
    };
    const again = await openCluster([a, b], heavier, randomHex);
    expect(again.id).toBe(cluster.id);
    expect(await slotsIn(a)).toEqual(inA);
  });

  it('rejects a shard that has lost its data', async () => {
    await openCluster([a, b], targetFor('a', 'b'), randomHex);
    const empty = open('b', 'empty');
    await expect(openCluster([a, empty], targetFor('a', 'b'), randomHex)).rejects.toThrow(ClusterMismatch);
    expect((await slotsIn(empty)).size).toBe(0);
  });

  it('rejects an empty shard that an operator had added, and leaves it empty', async () => {
    await openCluster([a], targetFor('a'), randomHex);
    const { shards } = targetFor('a', 'b');
    const plan = { version: 1, shards, movesPerSecond: 1, paused: false, before: {}, at: '', by: '' };
    await a.txn({ compares: [], changes: [{ put: PLAN_KEY, value: encodePlan(plan) }] });
    await expect(openCluster([a, b], targetFor('a', 'b'), randomHex)).rejects.toThrow(/shard b .* is empty/);
    expect(await b.get(CLUSTER_KEY)).toBeUndefined();
  });

  it('does not treat an empty shard as new while another shard is down', async () => {
    await openCluster([a, b], targetFor('a', 'b'), randomHex);
    await b.close();
    const c = open('c');
    await openCluster([a, b, c], targetFor('a', 'b', 'c'), randomHex);
    expect(await c.get(CLUSTER_KEY)).toBeUndefined();
  });

  it('does not finish an interrupted bootstrap without one of its shards', async () => {
    const cluster = await openCluster([a, b], targetFor('a', 'b'), randomHex);
    const unfinished = encodeRecord({ ...cluster, born: false });
    await a.txn({ compares: [], changes: [{ put: CLUSTER_KEY, value: unfinished }] });
    await expect(openCluster([a], targetFor('a'), randomHex)).rejects.toThrow(
      'the shards file lacks shard b',
    );
  });

  /** Behaves like an etcd: reports the id of its cluster and grants leases. */
  function asEtcd(store: ShardStore, cluster: string): ShardStore {
    return new Proxy(store, {
      get(target, name) {
        if (name === 'range')
          return async (...args: Parameters<ShardStore['range']>) => ({
            ...(await target.range(...args)),
            cluster,
          });
        const value: unknown = Reflect.get(target, name);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
  }

  it('rejects two shards that are the same etcd before it writes anything', async () => {
    const [one, two] = [asEtcd(a, 'cdf8'), asEtcd(open('b', 'a'), 'cdf8')];
    const opening = openCluster([one, two], targetFor('a', 'b'), randomHex);
    await expect(opening).rejects.toThrow(/shards a and b are the same etcd cluster/);
    await expect(opening).rejects.toBeInstanceOf(ClusterMismatch);
    expect(await a.get(CLUSTER_KEY)).toBeUndefined();
  });

  it('accepts two etcd clusters that merely have the same id, as they do with default settings', async () => {
    await openCluster([asEtcd(a, 'cdf8'), asEtcd(b, 'cdf8')], targetFor('a', 'b'), randomHex);
    expect((await slotsIn(a)).size + (await slotsIn(b)).size).toBe(4096);
  });

  it('rejects shards of different clusters, and shards under the wrong name', async () => {
    await openCluster([a], targetFor('a'), randomHex);
    await openCluster([b], targetFor('b'), randomHex);
    await expect(openCluster([a, b], targetFor('a', 'b'), randomHex)).rejects.toThrow(/different clusters/);
    const disguised = open('c', 'a');
    await expect(openCluster([disguised], targetFor('c'), randomHex)).rejects.toThrow(
      /hold the data of shard a/,
    );
  });

  it('gives a shard that is added later a record and no slots', async () => {
    const cluster = await openCluster([a], targetFor('a'), randomHex);
    const again = await openCluster([a, b], targetFor('a', 'b'), randomHex);
    expect(again.id).toBe(cluster.id);
    expect((await slotsIn(b)).size).toBe(0);
    expect(decodeClusterRecord((await b.get(CLUSTER_KEY))!.value)).toMatchObject({
      id: cluster.id,
      shard: 'b',
      born: true,
    });
  });

  it('bootstraps only when every shard responds, but later starts with just one', async () => {
    await b.close();
    const opening = openCluster([a, b], targetFor('a', 'b'), randomHex);
    await expect(opening).rejects.toThrow(ClusterUnreachable);
    await expect(opening).rejects.toMatchObject({ failures: new Map([['b', expect.any(ShardError)]]) });
    expect(await a.get(CLUSTER_KEY)).toBeUndefined();
    const back = open('b');
    const cluster = await openCluster([a, back], targetFor('a', 'b'), randomHex);
    await back.close();
    expect((await openCluster([a, back], targetFor('a', 'b'), randomHex)).id).toBe(cluster.id);
  });

  it('rejects another number of slots', async () => {
    await openCluster([a], targetFor('a'), randomHex);
    await expect(openCluster([a], { ...targetFor('a'), slots: 1024 }, randomHex)).rejects.toThrow(
      /4096 slots/,
    );
  });
});
