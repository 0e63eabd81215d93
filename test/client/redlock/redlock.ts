/** Runs programs written for redlock, including its documented examples, against a real Holdfast. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import Redlock, {
  ExecutionError,
  Lock,
  ResourceLockedError,
  type Settings,
} from '../../../src/client/redlock/redlock.ts';
import { aborted, EVENTUALLY, useServer } from '../live/server.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { describeScenarios } from './scenarios.ts';
import { until } from '../../../harness/patience.ts';

const live = useServer();
const redlockOf = (settings?: Partial<Settings>) => new Redlock(live.client(), settings);

/** The example of redlock's README that begins with `start`, as a function of the names that it uses. */
function example(start: string, names: readonly string[]): (...values: unknown[]) => Promise<void> {
  const page = readFileSync(join(ROOT, 'node_modules/redlock/README.md'), 'utf8');
  const blocks = [...page.matchAll(/```ts\n(.*?)```/gs)].map(([, code]) => code);
  const code = blocks.find((block) => block.startsWith(start))!;
  const AsyncFunction = (async () => {}).constructor as new (
    ...parts: string[]
  ) => (...values: unknown[]) => Promise<void>;
  return new AsyncFunction(...names, code);
}

test("redlock's example of using holds both resources while its routine runs", async () => {
  const client = live.client();
  const held: boolean[] = [];
  const look = async () => {
    for (const name of ['sender', 'recipient']) held.push((await client.get(name)).held);
  };
  const names = ['redlock', 'senderId', 'recipientId', 'something', 'somethingElse'];
  await example('await redlock.using(', names)(redlockOf(), 'sender', 'recipient', look, look);
  await look();
  expect(held).toEqual([true, true, true, true, false, false]);
});

test("redlock's example of acquire, extend and release, and of its error event", async () => {
  const client = live.client();
  const redlock = redlockOf();
  const logged: unknown[] = [];
  const listen = example('redlock.on(', ['redlock', 'ResourceLockedError', 'console']);
  await listen(redlock, ResourceLockedError, { error: (error: unknown) => logged.push(error) });
  const held: boolean[] = [];
  const look = async () => {
    held.push((await client.get('a')).held);
    const rejected = redlock.acquire(['a'], 5_000, { retryCount: 0 });
    await expect(rejected).rejects.toBeInstanceOf(ExecutionError);
  };
  await example('// Acquire a lock.', ['redlock', 'something', 'somethingElse'])(redlock, look, look);
  expect(held).toEqual([true, true]);
  expect((await client.get('a')).held).toBe(false);
  expect(logged).toEqual([]);
});

describeScenarios('holdfast/redlock', {
  module: { Lock, ExecutionError, ResourceLockedError },
  create: redlockOf,
  takeAway: (resource) => live.client().forceRelease(resource, { reason: 'a test' }),
});

test('a caller that allows retries waits for the lock', async () => {
  const redlock = redlockOf({ retryCount: -1 });
  const first = await redlock.acquire(['queue'], 60_000);
  const second = redlock.acquire(['queue'], 60_000);
  await until(async () => (await live.client().get('queue')).queueLength === 1, EVENTUALLY);
  await first.release();
  const lock = await second;
  expect(lock.locks[0].fencingToken).toBeGreaterThan(first.locks[0].fencingToken);
  await lock.release();
});

test('using passes the fencing tokens in the order of the resources, and the reason for a loss', async () => {
  const client = live.client();
  let isChecked = false;
  const work = redlockOf().using(['token-2', 'token-1', 'token-2'], 60_000, async (signal, locks) => {
    expect(locks.map(({ name }) => name)).toEqual(['token-2', 'token-1']);
    expect(await client.verify('token-2', locks[0].fencingToken)).toMatchObject({ current: true });
    await client.forceRelease('token-2', { reason: 'a test' });
    expect(await aborted(signal)).toMatchObject({ code: 'lock_lost', reason: 'forced' });
    expect(signal.error).toBe(signal.reason);
    isChecked = true;
  });
  await expect(work).rejects.toBeInstanceOf(ExecutionError);
  expect(isChecked).toBe(true);
});

test('keyPrefix begins every name, also for a lock that was built from a value', async () => {
  const client = live.client();
  const [mine, other] = [1, 2].map(() => new Redlock(live.client(), { keyPrefix: 'shop:' }));
  const { resources, value, expiration } = await mine.acquire(['prefixed'], 60_000);
  expect(resources).toEqual(['prefixed']);
  expect((await client.get('shop:prefixed')).held).toBe(true);
  expect((await client.get('prefixed')).held).toBe(false);
  const extended = await new Lock(other, resources, value, [], expiration).extend(600_000);
  expect((await client.get('shop:prefixed')).holders[0].expiresInMs).toBeGreaterThan(60_000);
  await extended.release();
  expect(await mine.using(resources, 5_000, async (_, [lock]) => lock.name)).toBe('shop:prefixed');
  expect(() => new Redlock(client, { keyPrefix: 7 as never })).toThrow('keyPrefix must be a string');
});

test('logging a lock does not show its value', async () => {
  const lock = await redlockOf().acquire(['logged'], 60_000);
  expect(inspect(lock, { depth: Infinity }) + JSON.stringify(lock)).not.toContain(lock.value);
});

test('the constructor takes one client, alone or in a list', () => {
  const client = live.client();
  expect([...new Redlock([client]).clients]).toEqual([client]);
  for (const clients of [[], [client, live.client()], [{ evalsha() {} }], undefined]) {
    expect(() => new Redlock(clients as never)).toThrow('exactly one client of holdfast/client');
  }
});

test('quit() tells the routine of using to stop, and renews its locks until it has', async () => {
  const [redlock, other] = [redlockOf(), live.client()];
  let hasFinished = false;
  const using = redlock.using(['quitting'], 3_000, async (signal) => {
    await redlock.quit();
    await expect(other.tryAcquire('quitting', { waitMs: 4_000 })).resolves.toBeNull();
    expect(signal.aborted).toBe(true);
    hasFinished = true;
  });
  await expect(using).rejects.toBeInstanceOf(ExecutionError);
  expect(hasFinished).toBe(true);
  await until(async () => !(await other.get('quitting')).held, EVENTUALLY);
});
