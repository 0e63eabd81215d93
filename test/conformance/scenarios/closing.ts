/** Closing a client must not hand a lock on while its work is still stopping. */
import { expect } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import { Driver } from '../driver.ts';
import { scenario, stage, untilFree, untilQueued, WAIT } from '../stage.ts';

const PATIENTLY = { graceMs: 3_600_000 };

scenario('close waits for holders, and renews their claims meanwhile', async ({ client, witness, name }) => {
  const session = await client.session(3_000);
  const names = [name, `${name}/in-session`];
  const locks = [await client.acquire(names[0], { ttlMs: 3_000 }), await session.acquire(names[1])];
  const closing = client.close(PATIENTLY);
  for (const held of [...locks, session]) expect(await held.lost()).toBe('closed');
  await pause(3_200);
  for (const [i, lock] of locks.entries()) {
    expect(await lock.remainingMs()).toBe(0);
    expect((await witness.get(names[i])).held).toBe(true);
    await expect(lock.release()).rejects.toMatchObject({ code: 'lock_lost', reason: 'closed' });
    await untilFree(names[i]);
  }
  await expect(session.release()).rejects.toMatchObject({ code: 'lock_lost' });
  await closing;
});

scenario('close returns after two seconds, but a lock in use is renewed until its release', async (scene) => {
  const { client, relay, witness, name } = scene;
  const session = await client.session(3_000);
  const names = [name, `${name}/in-session`];
  const locks = [await client.acquire(names[0], { ttlMs: 3_000 }), await session.acquire(names[1])];
  for (const lock of locks) await lock.remainingMs();
  const startedAt = performance.now();
  await client.close({});
  expect(performance.now() - startedAt).toBeGreaterThan(1_900);
  relay.reset();
  await pause(3_500);
  for (const [i, lock] of locks.entries()) {
    expect((await witness.get(names[i])).held).toBe(true);
    expect(await lock.lost()).toBe('closed');
    await expect(lock.release()).rejects.toMatchObject({ code: 'lock_lost', reason: 'closed' });
    await untilFree(names[i]);
  }
});

scenario(
  'a lock in use can be released or kept after close has returned',
  async ({ client, witness, name }) => {
    const locks = [await client.acquire(name), await client.acquire(`${name}/kept`)];
    for (const lock of locks) await lock.remainingMs();
    await client.close();
    expect((await witness.get(name)).held).toBe(true);
    await expect(locks[0].release()).rejects.toMatchObject({ code: 'lock_lost', reason: 'closed' });
    await untilFree(name);
    await locks[1].release({ keepMs: 3_600_000 });
    expect((await witness.get(`${name}/kept`)).holders[0].expiresInMs).toBeGreaterThan(600_000);
  },
);

scenario('a lock that outlasts close does not keep the process alive', async (scene) => {
  const { driver, witness, name, onTestFinished } = scene;
  const leaving = new Driver(driver.language, stage.caFile);
  onTestFinished(() => leaving.stop());
  const client = await leaving.client({ urls: [stage.server.url] });
  await (await client.acquire(name)).remainingMs();
  await client.close();
  expect((await witness.get(name)).held).toBe(true);
  expect(await leaving.finish()).toBe(0);
});

scenario('close ends calls, signals the loss and releases', async ({ client, name }) => {
  const lock = await client.acquire(name);
  const waiting = client.acquire(name, WAIT);
  await untilQueued(name, 1);
  await client.close({});
  await expect(waiting).rejects.toMatchObject({ code: 'closed' });
  expect(await lock.lost()).toBe('closed');
  await expect(client.get(name)).rejects.toMatchObject({ code: 'closed' });
  await untilFree(name);
});

scenario('close starts no lock delay, also in a session', async ({ client, witness, name }) => {
  const names = [name, `${name}/in-session`, `${name}/in-group`];
  const delayed = { lockDelayMs: 300_000 };
  const session = await client.session();
  await client.acquire(names[0], delayed);
  await session.acquire(names[1], delayed);
  await session.acquireAll([names[2]], delayed);
  await client.close();
  for (const one of names) await untilFree(one);
  await witness.acquireAll(names);
});

scenario('close can leave locks to expire', async ({ client, witness, name }) => {
  const names = [name, `${name}/in-session`];
  const locks = [await client.acquire(names[0]), await (await client.session()).acquire(names[1])];
  await client.close({ release: false });
  await client.close({});
  for (const lock of locks) expect(await lock.lost()).toBe('closed');
  for (const one of names) expect((await witness.get(one)).held).toBe(true);
});
