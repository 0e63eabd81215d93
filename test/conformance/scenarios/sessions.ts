/** Locks that live and end together. */
import { expect } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import { expectEndsFirst, scenario, untilFree, untilQueued, WAIT } from '../stage.ts';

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
