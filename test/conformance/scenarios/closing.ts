/** A close signals the loss of a lock, but never shortens it. */
import { expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { Driver } from '../driver.ts';
import { EVENTUALLY, namesBelow, scenario, stage, tapped, untilFree, untilQueued, WAIT } from '../stage.ts';

const HOUR_MS = 3_600_000;
const PATIENTLY = { graceMs: HOUR_MS };
const SHORT_TTL_MS = 6_000;
const CLOSED = { code: 'lock_lost', reason: 'closed' };

/** 0 if the lock is free. */
async function expiresInMs(name: string): Promise<number> {
  return (await stage.witness.get(name)).holders[0]?.expiresInMs ?? 0;
}

/** Returns the warning about the locks that are left to expire, one of which has this name. */
function warningOf({ stderr }: Driver, name: string): string | undefined {
  return stderr.split('\n').find((line) => line.includes('left to expire') && line.includes(name));
}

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

scenario('close frees no lock whose holder never checks it, and logs their names', async (scene) => {
  const { client, driver, relay, name } = scene;
  const names = namesBelow(name, 4);
  const session = await client.session();
  const locks = [
    await client.acquire(names[0]),
    await session.acquire(names[1]),
    await client.acquireAll(names.slice(2)),
  ];
  const startedAt = performance.now();
  await client.close({});
  expect(performance.now() - startedAt).toBeGreaterThan(1_900);
  await until(() => warningOf(driver, name) !== undefined, EVENTUALLY);
  for (const one of names) {
    expect(warningOf(driver, name)).toContain(one);
    expect(await expiresInMs(one)).toBeGreaterThan(0);
  }
  relay.reset();
  for (const lock of locks) {
    expect(await lock.lost()).toBe('closed');
    await expect(lock.release()).rejects.toMatchObject(CLOSED);
  }
  for (const one of names) await untilFree(one);
});

scenario('a lock that outlasts close gets one last renewal, and the client ends with it', async (scene) => {
  const { tap, client } = await tapped(scene);
  const names = namesBelow(scene.name, 3);
  const session = await client.session(SHORT_TTL_MS);
  const locks = [
    await client.acquire(names[0], { ttlMs: SHORT_TTL_MS }),
    // Python's `elect` is a block.
    await client[scene.driver.language.startsWith('Python') ? 'acquire' : 'elect'](names[1], {
      ttlMs: SHORT_TTL_MS,
    }),
    await session.acquire(names[2]),
  ];
  for (const lock of locks) await lock.assertHeld();
  await client.close({ graceMs: 0 });
  for (const one of names) await untilFree(one);
  await until(() => tap.openLinks === 0, EVENTUALLY);
  expect(tap.requests.filter(({ op }) => op === 'release' || op === 'session.end')).toEqual([]);
});

scenario('a lock that outlasts close has a full TTL, unless its longest hold is over', async (scene) => {
  const { client, name } = scene;
  const names = namesBelow(name, 3);
  await client.acquire(names[0], { ttlMs: HOUR_MS });
  await (await client.session(HOUR_MS)).acquire(names[1]);
  await client.acquire(names[2], { ttlMs: HOUR_MS, maxHoldMs: 0 });
  await pause(1_000);
  const closedAt = performance.now();
  await client.close({ graceMs: 0 });
  const hasFullTtl = async (one: string): Promise<boolean> =>
    (await expiresInMs(one)) + (performance.now() - closedAt) > HOUR_MS - 500;
  for (const one of names.slice(0, 2)) await until(() => hasFullTtl(one), EVENTUALLY);
  expect(await expiresInMs(names[2])).toBeLessThan(HOUR_MS - 900);
});

scenario('after close, a session ends with its last lock, and one without locks expires', async (scene) => {
  const { tap, client } = await tapped(scene);
  const ends = (): number => tap.requests.filter(({ op }) => op === 'session.end').length;
  const [empty, session] = [await client.session(), await client.session()];
  const locks = await Promise.all(namesBelow(scene.name, 2).map((one) => session.acquire(one)));
  await client.close({ graceMs: 0 });
  for (const lock of locks) {
    await pause(300);
    expect(ends()).toBe(0);
    await expect(lock.release()).rejects.toMatchObject(CLOSED);
  }
  await until(() => ends() === 1, EVENTUALLY);
  await expect(empty.release()).rejects.toMatchObject(CLOSED);
  await until(() => ends() === 2 && tap.openLinks === 0, EVENTUALLY);
});

for (const releaseLocks of [undefined, true] as const) {
  const how = releaseLocks ? 'that releases locks' : 'that leaves locks to expire';
  scenario(`a campaign's lock is renewed after a close ${how}`, async ({ client, driver, name }) => {
    const campaign = await client.campaign(name, { ttlMs: SHORT_TTL_MS });
    const leadership = await campaign.nextLeadership();
    await client.close({ graceMs: 0, ...(releaseLocks && { releaseLocks }) });
    expect(await leadership.lost()).toBe('closed');
    await pause(SHORT_TTL_MS + 1_000);
    expect(await expiresInMs(name)).toBeGreaterThan(0);
    expect(warningOf(driver, name)).toBeUndefined();
    await expect(campaign.nextLeadership()).rejects.toMatchObject({ code: 'closed' });
    await untilFree(name);
  });
}

scenario('close releases what a waiting group has got, and logs none of it', async (scene) => {
  const { client, driver, witness, name } = scene;
  const names = namesBelow(name, 2);
  await using _ = await witness.acquire(names[1]);
  const group = client.acquireAll(names, { ...WAIT, ttlMs: HOUR_MS });
  await untilQueued(names[1], 1);
  await client.close({ graceMs: 0 });
  await expect(group).rejects.toMatchObject({ code: 'closed' });
  await untilFree(names[0]);
  expect(warningOf(driver, name)).toBeUndefined();
});

scenario('a lock can be released or kept after close has returned', async ({ client, witness, name }) => {
  const locks = [await client.acquire(name), await client.acquire(`${name}/kept`)];
  await client.close({ graceMs: 0 });
  expect((await witness.get(name)).held).toBe(true);
  await expect(locks[0].release()).rejects.toMatchObject(CLOSED);
  await untilFree(name);
  await locks[1].release({ keepMs: 2 * HOUR_MS });
  expect(await expiresInMs(`${name}/kept`)).toBeGreaterThan(HOUR_MS);
});

scenario('a lock that outlasts close does not keep the process alive', async (scene) => {
  const { driver, witness, name, onTestFinished } = scene;
  const leaving = new Driver(driver.language, stage.caFile);
  onTestFinished(() => leaving.stop());
  const client = await leaving.client({ urls: [stage.server.url] });
  await client.acquire(name);
  await client.close({ graceMs: 0 });
  expect((await witness.get(name)).held).toBe(true);
  expect(await leaving.finish()).toBe(0);
});

scenario('close ends calls, signals the loss, and releases if it is asked to', async ({ client, name }) => {
  const lock = await client.acquire(name);
  await lock.assertHeld();
  const waiting = client.acquire(name, WAIT);
  await untilQueued(name, 1);
  await client.close({ releaseLocks: true });
  await expect(waiting).rejects.toMatchObject({ code: 'closed' });
  expect(await lock.lost()).toBe('closed');
  await expect(client.get(name)).rejects.toMatchObject({ code: 'closed' });
  await untilFree(name);
});

scenario('a close that releases locks waits for their holders if it has a grace period', async (scene) => {
  const { client, name } = scene;
  const lock = await client.acquire(name);
  const closing = client.close({ ...PATIENTLY, releaseLocks: true });
  expect(await lock.lost()).toBe('closed');
  await pause(500);
  expect(await expiresInMs(name)).toBeGreaterThan(0);
  await expect(lock.release()).rejects.toMatchObject(CLOSED);
  await closing;
});

scenario(
  'a close that releases locks starts no lock delay, also in a session',
  async ({ client, witness, name }) => {
    const names = [name, `${name}/in-session`, `${name}/in-group`];
    const delayed = { lockDelayMs: 300_000 };
    const session = await client.session();
    await client.acquire(names[0], delayed);
    await session.acquire(names[1], delayed);
    await session.acquireAll([names[2]], delayed);
    await client.close({ releaseLocks: true });
    for (const one of names) await untilFree(one);
    await witness.acquireAll(names);
  },
);

scenario('close can disconnect at once', async ({ client, witness, name }) => {
  const names = [name, `${name}/in-session`];
  const locks = [await client.acquire(names[0]), await (await client.session()).acquire(names[1])];
  await client.close({ release: false });
  await client.close({});
  for (const lock of locks) expect(await lock.lost()).toBe('closed');
  for (const one of names) expect((await witness.get(one)).held).toBe(true);
});
