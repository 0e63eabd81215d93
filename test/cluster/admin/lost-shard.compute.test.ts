/**
 * Shards that lose all their data, right after a slot has left them or while they are alone in their
 * place.
 */
import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/platform/clock.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { declareLost } from '../../../src/cluster/admin/lost-shard.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { prefixEnd, type ShardStore, type WatchEvent } from '../../../src/storage/store.ts';
import { EMPTY, haltShard } from '../../../src/storage/slots/halt.ts';
import { openPlaces, type PlacedFile } from '../../../src/storage/slots/place-bootstrap.ts';
import {
  CLUSTER_KEY,
  type ClusterRecord,
  decodeClusterRecord,
  decodeHalted,
  decodeRestores,
  encodeRecord,
  HALTED_KEY,
  RESTORES_KEY,
  SLOT_PREFIX,
} from '../../../src/storage/slots/records.ts';
import { untilFreeMs } from '../../../src/storage/slots/longest-ttl.ts';
import { beginCalm, type Cluster } from '../../sim/cluster.ts';
import { History } from '../../sim/checks/history.ts';
import type { ModelConnection } from '../../sim/world/model-connection.ts';
import type { ModelStore } from '../../sim/world/model-store.ts';
import { declareStoreLost } from '../../sim/actors/operator.ts';
import { Random } from '../../../harness/random.ts';
import { Domain } from '../../sim/world/scheduler.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';
import { checkStores } from '../../sim/checks/store-audit.ts';
import { ShardWorker } from '../../../src/worker/loop/shard-worker.ts';
import { usePatientDisk } from '../../storage/patient-disk.ts';

const SLOTS = 16;
/** Shorter than a lease, and shorter than the commit timeout. */
const SLOW_MS = 1_000;
/** The longest TTL that needs no record, plus time for a few attempts. */
const SERVED_MS = LIMITS.ttlUnrecordedMs + 20_000;

/** One process with one worker, which serves two stores. */
async function begin(): Promise<Cluster> {
  const cluster = await beginCalm(new Random(1), 1, SLOTS);
  await run(cluster, 2_000);
  return cluster;
}

function run({ scheduler }: Cluster, ms: number): Promise<boolean> {
  return scheduler.run(scheduler.now + ms);
}

/** Lets the slots move to the other store, until the first of them has left. */
async function firstMove(cluster: Cluster, from: ModelStore, left: () => void): Promise<void> {
  const isMove = ({ value }: WatchEvent): boolean => Buffer.from(value ?? '').includes('"pending":true');
  let hasLeft = false;
  const watcher = (events: readonly WatchEvent[]): void => {
    if (hasLeft || !events.some(isMove)) return;
    hasLeft = true;
    left();
  };
  from.watchers.add(watcher);
  cluster.reweigh([0, 1], 10);
  while (!hasLeft) await run(cluster, 1);
  from.watchers.delete(watcher);
}

/** The worker's connections to both stores. */
function connectionsOf(cluster: Cluster): readonly ModelConnection[] {
  return cluster.processes[0].workers[0].connections;
}

function isRecreated(store: ModelStore): boolean {
  const halted = store.get(HALTED_KEY);
  return halted !== undefined && decodeHalted(halted.value).emptyWaitMs !== undefined;
}

type Scene = (from: ModelConnection, to: ModelConnection) => void;

/** Holds back the commits of a connection, and lets all other calls through. */
function delayCommits(connection: ModelConnection, { scheduler }: Cluster): void {
  const commit = connection.commit.bind(connection);
  const slowUntil = scheduler.now + SLOW_MS;
  connection.commit = async (entry) => {
    const wait = slowUntil - scheduler.now;
    if (wait > 0) await new Promise<void>((resolve) => scheduler.after(wait, 'slow commit', resolve));
    return commit(entry);
  };
}

it.each<[string, (cluster: Cluster) => Scene]>([
  ['its new shard does not respond', () => (_, to) => void (to.partitioned = true)],
  ['its new shard is slow', (cluster) => (_, to) => delayCommits(to, cluster)],
  ['its worker has not learned yet that it has left', () => (from) => void (from.deaf = true)],
])('does not recreate a slot that has left, even if %s', async (_, sceneOf) => {
  const cluster = await begin();
  const [lost] = cluster.stores;
  const [from, to] = connectionsOf(cluster);
  from.keepsReplies = 1;
  await firstMove(cluster, lost, () => sceneOf(cluster)(from, to));
  await run(cluster, 20);
  lost.down = true;
  lost.lose();
  lost.down = false;
  declareStoreLost(cluster, lost, new Random(2));
  const until = cluster.scheduler.now + SLOW_MS;
  while (!isRecreated(lost) && cluster.scheduler.now < until) await run(cluster, 1);
  to.heal();
  from.heal();
  await run(cluster, SERVED_MS);
  expect(lost.get(HALTED_KEY)).toBeUndefined();
  expect(checkStores(cluster.stores, new History(), { honestClocks: true, prompt: false })).toEqual([]);
  expect(cluster.scheduler.crashes).toEqual([]);
});

it('recreates no slot until every living worker has given up the shard', async () => {
  const cluster = await begin();
  const [lost] = cluster.stores;
  const hanging = vi.spyOn(ShardWorker.prototype, 'giveUp').mockReturnValue(new Promise(() => undefined));
  onTestFinished(() => hanging.mockRestore());
  lost.lose();
  const [empty, other] = connectionsOf(cluster);
  const clock = new SimClock(cluster.scheduler, new Random(2), 1).for(new Domain('operator'));
  const options = {
    longestTtlMs: 1_000,
    id: 'a'.repeat(16),
    clock,
  };
  const ended = declareLost(empty, undefined, [other], options).catch(String);
  await run(cluster, LIMITS.givenUpMs + 2_000);
  expect(isRecreated(lost)).toBe(false);
  expect(await ended).toContain('have not given up');
});

describe('a shard that was alone in its place', () => {
  usePatientDisk();
  const PLACES = [
    { name: 'global', regions: ['us', 'eu'] },
    { name: 'pair', regions: ['eu', 'us'] },
  ];
  const FILE: PlacedFile = {
    slots: LIMITS.slots,
    places: PLACES,
    shards: PLACES.map((place) => {
      return { name: place.name, engine: 'etcd', endpoints: [], weight: 1, place } as const;
    }),
  };
  const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
  const opened: ShardStore[] = [];
  let folder: string;

  const open = (name: string, at = name): ShardStore => {
    const store = openEmbeddedStore({ name, folder: join(folder, at) });
    opened.push(store);
    return store;
  };
  const openAll = (...stores: ShardStore[]): Promise<ClusterRecord> =>
    openPlaces(stores, FILE, 'eu', randomHex);
  const recordOf = async (store: ShardStore): Promise<ClusterRecord> =>
    decodeClusterRecord((await store.get(CLUSTER_KEY))!.value);
  const declare = (store: ShardStore, other: ShardStore): ReturnType<typeof declareLost> => {
    const options = { longestTtlMs: 1_000, id: randomHex(8), clock: systemClock };
    return declareLost(store, store.name, [other], options);
  };

  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'holdfast-lost-shard-'))));
  afterEach(async () => {
    await Promise.all(opened.splice(0).map((store) => store.close()));
    rmSync(folder, { recursive: true, force: true });
  });

  it.each([0, 1])('gets its own slots back, as place %i', async (lost) => {
    const stores = PLACES.map(({ name }) => open(name));
    await openAll(...stores);
    const before = await recordOf(stores[lost]);
    const other = stores[1 - lost];
    const tops: number[] = [];
    for (let time = 0; time < 2; time++) {
      const empty = open(PLACES[lost].name, `empty ${time}`);
      expect(await declare(empty, other)).toEqual({
        slots: LIMITS.slotsOverRegions,
        waitMs: untilFreeMs(1_000),
        waitFrom: 'stated',
      });
      expect(await recordOf(empty)).toMatchObject({ ...before, places: expect.anything() });
      const keys = await empty.range(SLOT_PREFIX, prefixEnd(SLOT_PREFIX), { limit: 1_000, keysOnly: true });
      const numbers = keys.entries.map(({ key }) => Number(key.slice(SLOT_PREFIX.length)));
      expect([numbers[0], numbers.length]).toEqual([lost * LIMITS.slots, LIMITS.slotsOverRegions]);
      tops.push(decodeRestores((await other.get(RESTORES_KEY))!.value));
      const reopened = lost === 0 ? [empty, other] : [other, empty];
      expect((await openAll(...reopened)).id).toBe(before.id);
    }
    // No other shard has its restore count.
    expect(tops[0]).toBeGreaterThan(1_000);
    expect(tops[1]).toBeGreaterThan(tops[0] + 1_000);
  });

  it.each([0, 1])('is not bootstrapped again while it is empty, as place %i', async (lost) => {
    const stores = PLACES.map(({ name }) => open(name));
    const { id } = await openAll(...stores);
    const empty = open(PLACES[lost].name, 'empty');
    const other = stores[1 - lost];
    const all = lost === 0 ? [empty, other] : [other, empty];
    await expect(openAll(...all)).rejects.toThrow('is empty: it lost its data');
    await haltShard(empty, EMPTY);
    expect((await openAll(...all)).id).toBe(id);
    // An operator's command died halfway.
    const half = encodeRecord({ ...(await recordOf(stores[lost])), born: false });
    await empty.txn({ compares: [], changes: [{ put: CLUSTER_KEY, value: half }] });
    expect((await openAll(...all)).id).toBe(id);
    expect((await empty.range(SLOT_PREFIX, prefixEnd(SLOT_PREFIX), { limit: 1 })).entries).toEqual([]);
  });
});
