/** Locks that live and end together. */
import { expect } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';
import { EVENTUALLY, expectEndsFirst, scenario, tapped, untilFree, untilQueued, WAIT } from '../stage.ts';

for (const order of ['before', 'after'])
  scenario(
    `a grant that arrives ${order} the response to an earlier keep-alive is renewed in time`,
    async (scene) => {
      const ttlMs = 18_000;
      const { tap, client } = await tapped(scene);
      const session = await client.session(ttlMs);
      // Only the session's first lock in a slot gets a full TTL.
      await (await session.acquire(scene.name)).release();
      const deliverKeepAlive = tap.delay(({ op }) => op === 'session.keepalive');
      await until(() => tap.requests.some(({ op }) => op === 'session.keepalive'), EVENTUALLY);
      const grant = tap.delayGrant();
      const acquiring = session.acquire(scene.name);
      const deliverGrant = await Promise.race([grant, acquiring.then(() => expect.unreachable())]);
      if (order === 'before') deliverGrant();
      deliverKeepAlive();
      await until(async () => (await session.remainingMs()) > 0.75 * ttlMs, EVENTUALLY);
      if (order === 'after') deliverGrant();
      const lock = await acquiring;
      // If it waited for the next regular keep-alive, it would be left with a third of the TTL.
      for (let leftMs = 0; leftMs < 0.75 * ttlMs; await pause(200))
        expect((leftMs = await lock.remainingMs())).toBeGreaterThan(0.42 * ttlMs);
    },
  );

scenario('a session renews its locks, and its end releases them', async ({ client, witness, name }) => {
  const session = await client.session(3_000);
  const lock = await session.acquire(name);
  const group = await session.acquireAll([`${name}/a`, `${name}/b`]);
  await expect(session.acquire(name, { ttlMs: 5_000 })).rejects.toMatchObject({ code: 'bad_request' });
  await expect(lock.detach()).rejects.toMatchObject({ code: 'session_bound' });
  await pause(3_200);
  await lock.release();
  expect(await group.remainingMs()).toBeGreaterThan(0);
  await witness.acquire(name);
  const waiting = session.acquire(name, WAIT);
  await untilQueued(name, 1);
  await session.release();
  expect(await group.lost()).toBe('session_ended');
  await expect(waiting).rejects.toMatchObject({ code: 'session_ended' });
  await untilFree(`${name}/a`);
  await expect(session.acquire(`${name}/a`)).rejects.toMatchObject({ code: 'session_ended' });
});

scenario('a silent cut ends a session and its locks at the client first', async ({ client, relay, name }) => {
  const session = await client.session(3_000);
  const lock = await session.acquire(name);
  relay.isCut = true;
  await pause(500);
  await expectEndsFirst(lock, name);
  expect(await session.lost()).toBe('expired');
  expect(await lock.lost()).toMatch(/^(expired|session_ended)$/);
  relay.isCut = false;
});

scenario('a forced release ends one lock, and not its session', async ({ client, witness, name }) => {
  const session = await client.session();
  const [lock, other] = [await session.acquire(name), await session.acquire(`${name}/other`)];
  await witness.forceRelease(name, { reason: 'test' });
  expect(await lock.lost()).toBe('forced');
  expect(await other.remainingMs()).toBeGreaterThan(0);
  await session.acquire(name);
  await session.release();
  await untilFree(`${name}/other`);
});

scenario('a lock that keep-alives have renewed is lost with its session', async ({ client, relay, name }) => {
  const lock = await (await client.session(3_000)).acquire(name);
  const lost = lock.lost();
  await pause(3_200);
  expect(await lock.remainingMs()).toBeGreaterThan(0);
  relay.isCut = true;
  await pause(500);
  await expectEndsFirst(lock, name);
  expect(await lost).toMatch(/^(expired|session_ended)$/);
  relay.isCut = false;
});
