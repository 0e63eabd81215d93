/** Requests that are sent twice, and whose first copy arrives late. */
import { expect } from 'vitest';
import type { Held } from '../driver.ts';
import { expectEndsFirst, scenario, tapped, EVENTUALLY, untilQueued, WAIT } from '../stage.ts';
import { until } from '../../../harness/patience.ts';

const SHORT_MS = 300_000;
const LONG_MS = 3_600_000;

scenario("a late renewal can't shorten a lock unnoticed, even after handovers", async (scene) => {
  const { witness, name } = scene;
  const { tap, client } = await tapped(scene);
  const original = (await witness.acquire(name)).detach();
  const withheld = tap.withhold(({ op, ttlMs }) => op === 'renew' && ttlMs === SHORT_MS);
  const handle = await (await client.adopt({ ...original, ttlMs: SHORT_MS })).detach();
  expect(handle).toEqual({ ...original, ttlMs: SHORT_MS, pendingTtlMs: SHORT_MS });

  const lock = await scene.client.adopt({ ...handle, ttlMs: LONG_MS });
  const isShort = async () => (await witness.get(name)).holders[0].expiresInMs <= SHORT_MS;
  expect(await isShort()).toBe(false);
  (await withheld)();
  await until(isShort, EVENTUALLY);
  await expectEndsFirst(lock, name);
  expect(await lock.detach()).toEqual(handle);
});

scenario('a TTL that its holder had to send twice stays pending', async (scene) => {
  const { tap, client } = await tapped(scene);
  const lock = await client.acquire(scene.name);
  void tap.withhold(({ op, ttlMs }) => op === 'renew' && ttlMs === SHORT_MS);
  await lock.renew({ ttlMs: SHORT_MS });
  await lock.renew({ ttlMs: LONG_MS });
  expect(await lock.remainingMs()).toBeLessThan(SHORT_MS);
  expect(await lock.detach()).toMatchObject({ ttlMs: SHORT_MS, pendingTtlMs: SHORT_MS });
});

scenario("a lock that does not renew itself can't be extended beyond a pending TTL", async (scene) => {
  const { witness, name } = scene;
  const { tap, client } = await tapped(scene);
  const lock = await client.acquire(name, { maxHoldMs: 0 });
  void tap.withhold(({ op, ttlMs }) => op === 'renew' && ttlMs === SHORT_MS);
  await lock.renew({ ttlMs: SHORT_MS });
  await expect(lock.renew({ ttlMs: LONG_MS })).rejects.toMatchObject({ code: 'ttl_pending' });
  expect((await witness.get(name)).holders[0].expiresInMs).toBeLessThanOrEqual(SHORT_MS);
  await lock.renew({ ttlMs: SHORT_MS });
  await lock.release();
});

scenario('a shorter TTL counts before its response, also in a handle', async (scene) => {
  const { tap, client } = await tapped(scene);
  const lock = await client.acquire(scene.name);
  tap.renewalFault = 'holds';
  void lock.renew({ ttlMs: SHORT_MS });
  await until(() => tap.requests.some(({ ttlMs }) => ttlMs === SHORT_MS), EVENTUALLY);
  expect(await lock.remainingMs()).toBeLessThan(SHORT_MS);
  expect(await lock.detach()).toMatchObject({ ttlMs: SHORT_MS, pendingTtlMs: SHORT_MS });
});

scenario('a lock is renewed in time for the shortest pending TTL', async ({ client, witness, name }) => {
  const handle = (await witness.acquire(name)).detach();
  await expect(client.adopt({ ...handle, pendingTtlMs: -1 })).rejects.toMatchObject({ code: 'bad_request' });
  const lock = await client.adopt({ ...handle, pendingTtlMs: 3_000 });
  const endAt = performance.now() + 3_200;
  await until(async () => {
    expect(await lock.remainingMs()).toBeLessThan(3_000);
    return performance.now() > endAt;
  }, EVENTUALLY);
  await lock.release();
});

scenario('adopt sends a TTL only to change it, and then trusts the response', async (scene) => {
  const { tap, client } = await tapped(scene);
  const handle = (await scene.witness.acquire(scene.name)).detach();
  expect(await (await client.adopt(handle)).detach()).toEqual(handle);
  expect(tap.requests.filter(({ ttlMs }) => ttlMs)).toEqual([]);
  const shorter = { ...handle, ttlMs: SHORT_MS };
  expect(await (await client.adopt(shorter)).detach()).toEqual(shorter);
  expect(await (await client.adopt({ ...handle, ttlMs: LONG_MS })).remainingMs()).toBeGreaterThan(SHORT_MS);
});

scenario('a release says "sent once" only if no copy of its acquire can arrive', async (scene) => {
  const { witness, name } = scene;
  const { tap, client } = await tapped(scene);
  /** Returns the option of each copy of the release. */
  const release = async (lock: Held): Promise<boolean[]> => {
    tap.requests.length = 0;
    await lock.release();
    return tap.requests.filter(({ op }) => op === 'release').map(({ sentOnce }) => sentOnce === true);
  };
  const first = await client.acquire(name);
  const waiting = client.acquire(name, WAIT);
  await untilQueued(name, 1);
  expect(await release(first)).toEqual([true]);
  expect(await release(await waiting)).toEqual([true]);
  expect(await release(await client.adopt((await witness.acquire(name)).detach()))).toEqual([false]);
  expect(await release(await (await client.session()).acquire(name))).toEqual([false]);
  void tap.withhold(({ op }) => op === 'acquire');
  expect(await release(await client.acquire(name))).toEqual([false]);

  const last = await client.acquire(name);
  tap.isOldServer = true;
  void tap.withhold(({ op }) => op === 'release');
  expect(await release(last)).toEqual([true, false]);
});
