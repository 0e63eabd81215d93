/** A release returns before its commit, so the client must finish it if the slot owner fails in between. */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { startTestEtcd } from '../../../harness/servers/etcd.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { Processes } from '../../../harness/servers/processes.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { type Client, Driver } from '../driver.ts';
import { EVENTUALLY, namesBelow, open, scenario, type Scene, stage, tapped, untilFree } from '../stage.ts';
import type { Tap, TappedRequest } from '../tap.ts';

/** The longest TTL with which the server releases early. */
const SHORT = { ttlMs: 60_000 };
const EARLY_RELEASES_MAX = 1_024;
/** Longer than a close or an exit waits for other releases. */
const FAILOVER_MS = 1_000;
/** Go runs no code when `main` returns. */
const WAIT_AT_EXIT = ['TypeScript', 'Python', 'Python with asyncio', 'Java'] as const;

const sent = (tap: Tap, op: string): TappedRequest[] => tap.requests.filter((one) => one.op === op);
const marks = (tap: Tap): boolean[] => sent(tap, 'release').map(({ early }) => early === true);

/** Afterwards the server still has the claim, although its release has returned. */
async function releaseInVain(tap: Tap, client: Client, name: string): Promise<number> {
  const lock = await client.acquire(name, SHORT);
  tap.losesReleases = true;
  await lock.release();
  expect((await stage.witness.get(name)).held).toBe(true);
  return lock.fencingToken;
}

scenario('the release of any lock is early, but not that of a firing or a session', async (scene) => {
  const { name, witness } = scene;
  const { tap, client } = await tapped(scene);
  const session = await client.session(SHORT.ttlMs);
  const names = namesBelow(name, 6);
  for (const held of [
    await client.acquire(names[0], SHORT),
    await client.acquire(names[1], { ...SHORT, shared: true }),
    await client.acquire(names[2], { ...SHORT, limit: 3 }),
    await client.acquireAll(names.slice(3, 5), SHORT),
    await session.acquire(names[5]),
  ])
    await held.release();
  for (const one of names) expect((await witness.get(one)).held).toBe(false);
  await session.release();
  const [good, bad] = [
    await client.once(name, 'good', SHORT),
    await client.once(`${name}/bad`, 'bad', SHORT),
  ];
  await Promise.all([good.finish(), good.ran, bad.fail(), expect(bad.ran).rejects.toThrow()]);
  await client.close();
  const early = tap.requests.filter((one) => one.early);
  expect(early.map(({ op }) => op)).toEqual(names.map(() => 'release'));
});

scenario('an option turns early releases off', async (scene) => {
  const { tap } = await tapped(scene);
  const client = await open(scene, { urls: [tap.url], earlyRelease: false });
  await (await client.acquire(scene.name, SHORT)).release();
  expect(marks(tap)).toEqual([false]);
});

scenario('a client is not shown its own claim while it retries the release', async (scene) => {
  const { name } = scene;
  const { tap, client } = await tapped(scene);
  const old = await releaseInVain(tap, client, name);
  const calls = [client.tryAcquire(name), client.get(name), client.verify(name, old)] as const;
  await until(() => ['acquire', 'get', 'verify'].every((op) => sent(tap, op).length > 2), EVENTUALLY);
  tap.failLostReleases();
  const [lock, { holders }, isCurrent] = await Promise.all(calls);
  expect(lock!.fencingToken).toBeGreaterThan(old);
  expect(holders.map(({ fencingToken }) => fencingToken)).not.toContain(old);
  expect(isCurrent).toBe(false);
  expect(marks(tap).slice(0, 2)).toEqual([true, false]);
});

scenario('an acquire that only its own released claim blocks ends as a timeout', async (scene) => {
  const { tap, client } = await tapped(scene, 5_000);
  await releaseInVain(tap, client, scene.name);
  await expect(client.tryAcquire(scene.name)).rejects.toMatchObject({ code: 'unavailable' });
  // The release's own timeout has passed too.
  tap.failLostReleases();
  await untilFree(scene.name);
});

scenario('an early release is sent again after a reconnect', async (scene) => {
  const { tap, client } = await tapped(scene);
  await releaseInVain(tap, client, scene.name);
  tap.losesReleases = false;
  tap.breakLinks();
  await untilFree(scene.name);
  expect(marks(tap).slice(0, 2)).toEqual([true, false]);
});

scenario('close waits for an early release', async (scene) => {
  const { tap, client } = await tapped(scene);
  await releaseInVain(tap, client, scene.name);
  const closing = client.close({ release: false });
  await pause(FAILOVER_MS);
  tap.failLostReleases();
  await closing;
  expect((await scene.witness.get(scene.name)).held).toBe(false);
});

scenario(
  'a normal exit waits for an early release',
  async (scene) => {
    const { tap } = await tapped(scene);
    const leaving = new Driver(scene.driver.language, stage.caFile);
    scene.onTestFinished(() => leaving.stop());
    await releaseInVain(tap, await leaving.client({ urls: [tap.url] }), scene.name);
    const exit = leaving.finish();
    await pause(FAILOVER_MS);
    tap.failLostReleases();
    expect(await exit).toBe(0);
    expect((await scene.witness.get(scene.name)).held).toBe(false);
  },
  false,
  WAIT_AT_EXIT,
);

/** Returns the log of a program that exits after a release that is never confirmed. */
async function logOf(scene: Scene, { closes }: { closes: boolean }): Promise<string> {
  const { tap } = await tapped(scene);
  const driver = new Driver(scene.driver.language, stage.caFile);
  scene.onTestFinished(() => driver.stop());
  // A new process loads its code in the first calls, which must not count against the short timeout.
  const patient = await driver.client({ urls: [tap.url] });
  await (await patient.acquire(scene.name, SHORT)).release();
  await patient.close();
  const client = await driver.client({ urls: [tap.url], timeoutMs: 5_000 });
  await releaseInVain(tap, client, scene.name);
  if (closes) await client.close();
  await driver.finish();
  return driver.stderr;
}

const warningOf = (name: string): RegExp => new RegExp(`${name}.*may stay held|may stay held.*${name}`);

scenario('close logs an early release that stays unconfirmed', async (scene) => {
  expect(await logOf(scene, { closes: true })).toMatch(warningOf(scene.name));
});

scenario(
  'a normal exit logs an early release that stays unconfirmed',
  async (scene) => {
    expect(await logOf(scene, { closes: false })).toMatch(warningOf(scene.name));
  },
  false,
  WAIT_AT_EXIT,
);

scenario('beyond their bound, releases wait for their commit', async (scene) => {
  const { tap, client } = await tapped(scene);
  const names = namesBelow(scene.name, EARLY_RELEASES_MAX + 1);
  const group = await client.acquireAll(names, SHORT);
  tap.losesReleases = true;
  const releasing = group.release();
  await until(() => marks(tap).length >= names.length, EVENTUALLY);
  expect(marks(tap).slice(0, names.length).filter(Boolean)).toHaveLength(EARLY_RELEASES_MAX);
  tap.failLostReleases();
  await releasing;
  await client.close();
  for await (const { name } of scene.witness.list({ prefix: `${scene.name}/` }))
    expect.fail(`${name} is held`);
});

describe('in all languages', () => {
  test.skipIf(etcdMissing)(
    'busy callers are never rejected in a failover, and leave no lock',
    async (context) => {
      const etcd = await startTestEtcd();
      context.onTestFinished(() => etcd.stop());
      const folder = await mkdtemp(join(stage.folder.path, 'failover-'));
      const processes = await Processes.start({ count: 2, etcd: [etcd.endpoints], folder });
      context.onTestFinished(() => processes.kill());
      const urls = processes.places.map(({ server }) => server.url);
      const clients = await stage.clients(urls);
      const callers = clients.flatMap((client, i) =>
        namesBelow(`busy-${i}`, 4).map((name) => ({ client, name, turns: 0 })),
      );
      let isOver = false;
      const working = Promise.all(
        callers.map(async (caller) => {
          for (; !isOver; caller.turns++) await (await caller.client.acquire(caller.name, SHORT)).release();
        }),
      );
      const allGoOn = (before = callers.map(({ turns }) => turns)): Promise<unknown> =>
        Promise.race([
          working,
          until(() => callers.every(({ turns }, i) => turns > before[i] + 5), EVENTUALLY),
        ]);

      await allGoOn();
      await processes.places[0].server.kill();
      await allGoOn();
      isOver = true;
      await working;
      await Promise.all(clients.map((client) => client.close()));

      expect(await (await fetch(`${urls[1]}/v1/locks`)).json()).toMatchObject({ locks: [] });
    },
  );
});
