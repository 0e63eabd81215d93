/** Addresses that lead to another cluster or to a process that can't serve, and the choice among good ones. */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect } from 'vitest';
import { Holdfast } from '../../../src/client/index.ts';
import { BACKOFF_MS_MAX, DELAY_MS, LEAVE_INTERVAL_MS, START_OVER_MS } from '../../../src/client/limits.ts';
import { Relay } from '../../client/live/relay.ts';
import { until } from '../../../harness/patience.ts';
import { type EtcdCluster, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { type HoldfastServer, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { clusterOf, EVENTUALLY, open, scenario, type Scene, stage, untilQueued, WAIT } from '../stage.ts';
import { Tap } from '../tap.ts';

const BAD_GATEWAY = 'HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\nConnection: close\r\n\r\n';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
/** A cluster of its own, as on a machine that was rebuilt. */
let other: HoldfastServer;
let otherWitness: Holdfast;
let etcd: EtcdCluster;
let onEtcd: HoldfastServer;

beforeAll(async () => {
  folder = await temporaryFolder();
  other = await startHoldfast({ folder: folder.path });
  otherWitness = new Holdfast({ url: other.url, timeoutMs: 120_000 });
  if (etcdMissing) return;
  etcd = await startTestEtcd();
  onEtcd = await startHoldfast({ folder: await mkdtemp(join(folder.path, 'etcd-')), etcd: [etcd.endpoints] });
});

afterAll(async () => {
  await otherWitness?.close();
  await other?.kill();
  await onEtcd?.kill();
  await etcd?.stop();
  await folder?.remove();
});

/** Starts proxies in front of the shared server. */
async function start<Proxy extends { stop(): void }>(
  { onTestFinished }: Scene,
  kind: { start(toPort: number): Promise<Proxy> },
  count: number,
): Promise<Proxy[]> {
  const proxies = await Promise.all(Array.from({ length: count }, () => kind.start(stage.server.port)));
  onTestFinished(() => proxies.forEach((proxy) => proxy.stop()));
  return proxies;
}

async function untilWarned({ driver }: Scene, url: string, words: string): Promise<void> {
  const warning = new RegExp(`:${new URL(url).port}\\S* ${words}`);
  await until(() => warning.test(driver.stderr), EVENTUALLY);
}

scenario(
  'a client starts over when its address has long led to another cluster, unless it is pinned',
  async (scene) => {
    const { client, relay, witness, name } = scene;
    const pinned = await open(scene, { urls: [relay.url], clusterId: stage.clusterId });
    const [lock, kept] = [await client.acquire(`${name}-lost`), await pinned.acquire(`${name}-kept`)];
    await witness.acquire(name);
    const readUntil = await client.watch(name);
    const waiting = client.acquire(name, WAIT);
    void pinned.acquire(name, WAIT);
    await readUntil(({ queueLength }) => queueLength === 2);

    const changedAt = performance.now();
    relay.toPort = other.port;
    relay.reset();
    expect(await lock.lost()).toBe('not_held');
    expect(performance.now() - changedAt).toBeGreaterThan(START_OVER_MS);
    const { fencingToken } = await waiting;
    await readUntil(({ holders }) => holders[0]?.fencingToken === fencingToken);
    expect(await otherWitness.get(name)).toMatchObject({ holders: [{ fencingToken }], queueLength: 0 });

    relay.toPort = stage.server.port;
    await kept.release();
  },
);

scenario(
  'a client never leaves a cluster on etcd for one with only embedded shards',
  async (scene) => {
    const { relay, name } = scene;
    relay.toPort = onEtcd.port;
    // With direct routing, the scene's own client has already joined the stage's cluster.
    const client = await open(scene, { urls: [relay.url] });
    const leader = await client.acquire(name);
    const waiting = client.acquire(name, WAIT);
    relay.toPort = other.port;
    relay.reset();
    await untilWarned(scene, relay.url, 'leads to cluster');
    await sleep(START_OVER_MS + BACKOFF_MS_MAX);
    expect((await otherWitness.get(name)).held).toBe(false);

    relay.toPort = onEtcd.port;
    await leader.release();
    expect((await waiting).fencingToken).toBeGreaterThan(leader.fencingToken);
  },
  etcdMissing,
);

scenario('idle time brings a client no closer to starting over', async (scene) => {
  const { relay, name } = scene;
  const client = await open(scene, { urls: [relay.url], timeoutMs: 2_000 });
  const outcome = (): Promise<string> =>
    client.get(name).then(
      () => 'served',
      ({ message }) => message,
    );
  await until(async () => (await outcome()) === 'served', EVENTUALLY);
  relay.toPort = other.port;
  relay.reset();
  await until(async () => (await outcome()).includes('leads to cluster'), EVENTUALLY);
  await sleep(START_OVER_MS);
  for (let i = 0; i < 2; i++) expect(await outcome()).not.toBe('served');
});

scenario('an address that leads to another cluster is skipped, with a warning', async (scene) => {
  const { witness, name } = scene;
  const relays = await start(scene, Relay, 2);
  const [rebuilt, restarting] = relays;
  const client = await open(scene, { urls: relays.map(({ url }) => url) });
  const [lock, leader] = [await client.acquire(`${name}-held`), await witness.acquire(name)];
  const waiting = client.acquire(name, WAIT);
  await untilQueued(name, 1);

  rebuilt.toPort = other.port;
  restarting.ownResponse = BAD_GATEWAY;
  for (const relay of relays) relay.reset();
  const listing = client.list({ prefix: `${name}-` });
  await untilWarned(scene, rebuilt.url, `leads to cluster ${await clusterOf(other)}`);
  restarting.ownResponse = undefined;

  expect(await listing).toMatchObject([{ name: `${name}-held` }]);
  await lock.release();
  await leader.release();
  expect((await waiting).fencingToken).toBeGreaterThan(leader.fencingToken);
  expect((await otherWitness.get(name)).held).toBe(false);
});

scenario('a pinned client rejects another cluster from the start', async (scene) => {
  const { name, driver } = scene;
  const { clusterId } = stage;
  await expect(driver.client({ urls: [other.url], clusterId: 'staging' })).rejects.toMatchObject({
    code: 'bad_request',
  });
  const astray = await open(scene, { urls: [other.url], clusterId, timeoutMs: 300 });
  await until(async () => {
    const error = await astray.acquire(name).catch((reason) => reason);
    expect(error.code).toBe('unavailable');
    return error.message.includes(`not to cluster ${clusterId}`);
  }, EVENTUALLY);
  await expect(astray.list({})).rejects.toMatchObject({ code: 'unavailable' });
});

scenario('a new client takes an embedded server only if all its addresses lead to it', async (scene) => {
  const { name } = scene;
  const [relay] = await start(scene, Relay, 1);
  const client = await open(scene, { urls: [other.url, relay.url], timeoutMs: 1_000 });
  const patient = await open(scene, { urls: [other.url, relay.url] });
  relay.ownResponse = BAD_GATEWAY;
  const acquiring = patient.acquire(name);
  for (const response of [BAD_GATEWAY, undefined]) {
    relay.ownResponse = response;
    await until(async () => {
      const error = await client.acquire(name).catch((reason) => reason);
      expect(error.code).toBe('unavailable');
      return error.message.includes('clusterId');
    }, EVENTUALLY);
    await expect(client.list({})).rejects.toMatchObject({ code: 'unavailable' });
  }
  for (const witness of [scene.witness, otherWitness]) expect((await witness.get(name)).held).toBe(false);

  relay.toPort = other.port;
  relay.reset();
  await (await acquiring).release();
});

scenario(
  'a new client waits for a slow server on etcd, even if stray servers are the majority',
  async (scene) => {
    const [slow, stray, dead] = await start(scene, Relay, 3);
    Object.assign(slow, { toPort: onEtcd.port, delayMs: 300 });
    stray.toPort = other.port;
    dead.ownResponse = BAD_GATEWAY;
    for (const [i, third] of [stray, dead].entries()) {
      const client = await open(scene, { urls: [other.url, third.url, slow.url] });
      await client.acquire(`${scene.name}-${i}`);
      expect((await otherWitness.get(`${scene.name}-${i}`)).held).toBe(false);
    }
  },
  etcdMissing,
);

scenario('a server whose first response reports no restore is too old', async (scene) => {
  const [tap] = await start(scene, Tap, 1);
  tap.isOldServer = true;
  const client = await open(scene, { urls: [tap.url] });
  await expect(client.acquire(scene.name)).rejects.toMatchObject({ code: 'server_too_old' });
  expect(tap.acquired('name').size).toBe(0);
});

for (const fault of ['holds', 'moving'] as const) {
  scenario(`a process whose renewals fail (${fault}) costs no lock and no position`, async (scene) => {
    const { witness, name } = scene;
    const taps = await start(scene, Tap, 2);
    const client = await open(scene, { urls: taps.map(({ url }) => url) });
    const holder = await witness.acquire(name);
    const first = client.acquire(name, WAIT).then(() => 'client');
    await untilQueued(name, 1);
    const second = witness.acquire(name, WAIT).then(() => 'witness');
    second.catch(() => undefined);
    await untilQueued(name, 2);
    const lock = await client.acquire(`${name}-held`, { ttlMs: 15_000 });
    const has = (op: string) => (tap: Tap) => tap.requests.some((request) => request.op === op);
    const used = taps.find(has('acquire'))!;
    used.renewalFault = fault;
    const healthy = taps.find((tap) => tap !== used)!;

    await until(async () => has('renew')(healthy) || (await lock.remainingMs()) === 0, EVENTUALLY);
    await lock.release();
    await holder.release();
    expect(await Promise.race([first, second])).toBe('client');
  });
}

for (const [what, options] of [
  ['an acquire', {}],
  ['a wait', WAIT],
] as const) {
  scenario(`a client without locks leaves a process that holds ${what}`, async (scene) => {
    const taps = await start(scene, Tap, 2);
    const client = await open(scene, { urls: taps.map(({ url }) => url) });
    await client.get(scene.name);
    taps.find(({ requests }) => requests.some(({ op }) => op === 'get'))!.callsToHold = Infinity;
    await (await client.acquire(scene.name, options)).release();
  });
}

scenario(
  'a client that has just moved because of a delay still leaves two processes that reject its calls in turn',
  async (scene) => {
    const taps = await start(scene, Tap, 2);
    // A call can't outlast the limit on moves for rejections.
    const timeoutMs = 0.9 * LEAVE_INTERVAL_MS;
    const client = await open(scene, { urls: taps.map(({ url }) => url), timeoutMs });
    await client.get(scene.name);
    const [slow, cutOff] = taps[0].requests.some(({ op }) => op === 'get') ? taps : taps.toReversed();
    slow.callsToHold = 1;
    for (const rejecting of [cutOff, slow]) {
      for (const tap of taps) tap.rejectsCalls = tap === rejecting;
      rejecting.requests.length = 0;
      await (await client.acquire(scene.name)).release();
      expect(rejecting.requests.map(({ op }) => op)).toContain('acquire');
    }
  },
);

scenario('a queued wait and a watch are no reason to leave a process', async (scene) => {
  const { witness, name } = scene;
  const [tap] = await start(scene, Tap, 1);
  const client = await open(scene, { urls: [tap.url] });
  await witness.acquire(name);
  void client.acquire(name, WAIT);
  const readUntil = await client.watch(name);
  await readUntil(({ queueLength }) => queueLength === 1);
  // On a slow machine, a move may have begun before the wait was queued.
  await sleep(2 * DELAY_MS);
  tap.requests.length = 0;
  await sleep(3 * DELAY_MS);
  expect(tap.requests.filter(({ op }) => op !== 'ping')).toEqual([]);
});

scenario('clients spread among equally near addresses, and pass over a distant one', async (scene) => {
  const taps = await start(scene, Tap, 4);
  const [distant, ...near] = taps;
  const detour = await Relay.start(Number(new URL(distant.url).port));
  scene.onTestFinished(() => detour.stop());
  detour.delayMs = 1_000;
  for (let i = 0; i < 36; i++) {
    const client = await scene.driver.client({
      urls: [detour, ...near].map(({ url }) => url),
      clusterId: stage.clusterId,
    });
    await client.acquire(`${scene.name}-${i}`);
    await client.close();
  }
  const [far, ...shares] = taps.map(({ requests }) => requests.filter(({ op }) => op === 'acquire').length);
  expect(far).toBe(0);
  // A fair draw fails this once in 40,000 runs.
  expect(Math.min(...shares)).toBeGreaterThan(1);
});

scenario('one string may list several addresses, as HOLDFAST_URL does', async (scene) => {
  const taps = await start(scene, Tap, 2);
  for (const down of taps) {
    for (const tap of taps) tap.isDown = tap === down;
    const client = await open(scene, {
      urls: [taps.map(({ url }) => url).join()],
      clusterId: stage.clusterId,
    });
    await (await client.acquire(scene.name)).release();
  }
});
