/** Requests that are sent twice, and whose first copy arrives late. */
import { expect } from 'vitest';
import type { Held } from '../driver.ts';
import { expectEndsFirst, scenario, tapped, EVENTUALLY, untilQueued, WAIT } from '../stage.ts';
import { until } from '../../../harness/patience.ts';

const SHORT_MS = 300_000;
const LONG_MS = 3_600_000;

scenario("a late renewal of an earlier holder can't shorten an adopted lock", async (scene) => {
  const { witness, name } = scene;
  const { tap, client } = await tapped(scene);
  const first = await client.acquire(name);
  const withheld = tap.withhold(({ op, ttlMs }) => op === 'renew' && ttlMs === SHORT_MS);
  await first.renew({ ttlMs: SHORT_MS });
  const lock = await scene.client.adopt({ ...(await first.detach()), ttlMs: LONG_MS });
  const { messages } = tap;
  (await withheld)();
  await until(() => tap.messages > messages, EVENTUALLY);
  expect(await lock.remainingMs()).toBeGreaterThan(SHORT_MS);
  await expectEndsFirst(lock, name);
  expect((await witness.get(name)).holders[0].expiresInMs).toBeGreaterThan(SHORT_MS);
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

scenario('of two adopters, exactly one gets the lock', async ({ client, witness, name }) => {
  const handle = (await witness.acquire(name)).detach();
  const results = await Promise.allSettled([client.adopt(handle), client.adopt(handle)]);
  const [lock, ...others] = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  expect([lock.fencingToken, others]).toEqual([handle.fencingToken, []]);
  await expect(client.adopt(handle)).rejects.toMatchObject({ code: 'lock_lost', reason: 'not_held' });
  await expect(witness.release(name, handle.lockToken)).rejects.toMatchObject({ code: 'not_held' });
  await lock.renew();
  await (await client.adopt(await lock.detach())).release();
});

scenario('an adopt whose response is lost is retried, and gets the lock', async (scene) => {
  const { witness, name } = scene;
  const { tap, client } = await tapped(scene);
  const handle = (await witness.acquire(name)).detach();
  await client.get(name);
  tap.dropsResponses = true;
  const adopting = client.adopt(handle);
  await until(async () => !(await witness.verify(name, { lockToken: handle.lockToken })).current, EVENTUALLY);
  tap.breakLinks();
  tap.dropsResponses = false;
  await (await adopting).release();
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
});
