/** Competing groups, whose requests reach the in-memory service in any order. */
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type Holdfast, HoldfastError, LockHeldError } from '../../../src/client/index.ts';
import Redlock from '../../../src/client/redlock/redlock.ts';
import { FakeService } from '../../../src/client/testing/fake-service.ts';

const realTimeout = setTimeout;
let service: FakeService;

beforeEach(() => {
  vi.useFakeTimers();
  service = new FakeService();
});
afterEach(async () => {
  await service.close();
  vi.useRealTimers();
});

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `item/${1_000 + i}`);
const heldNames = async (): Promise<string[]> =>
  (await service.client().list()).locks.map(({ name }) => name);

/** Rejects unless microtasks alone settle the promise. */
function withoutClock<T>(promise: Promise<T>): Promise<T> {
  const hung = new Promise<never>((_, reject) => realTimeout(() => reject(new Error('it needs the clock'))));
  return Promise.race([promise, hung]);
}

/** A client that calls `before` ahead of each acquire. */
function clientWith(before: (name: string) => unknown): Holdfast {
  const client = service.client();
  const acquire = client.acquire.bind(client);
  client.acquire = async (name, options) => {
    await before(name);
    return acquire(name, options);
  };
  return client;
}

const GROUPS = fc.array(fc.shuffledSubarray([...'abcde'], { minLength: 2 }), { minLength: 2, maxLength: 4 });
const DELAYS = fc.iterator(fc.noBias(fc.nat(9)), { minLength: Infinity });

test.each<[string, (client: Holdfast, names: string[]) => Promise<unknown>]>([
  ['acquireAll', (client, names) => client.acquireAll(names)],
  ['redlock', (client, names) => new Redlock(client, { retryCount: 0 }).acquire(names, 60_000)],
])('of overlapping calls of %s one wins, and the others hold nothing', async (_, acquireAll) => {
  await fc.assert(
    fc.property(GROUPS, DELAYS, async (groups, delays) => {
      await service.close();
      service = new FakeService();
      const delay = (): Promise<void> => sleep(delays.next().value!);
      const calls = Promise.allSettled(groups.map((names) => acquireAll(clientWith(delay), names)));
      await vi.advanceTimersByTimeAsync(6_000);
      const won = (await calls).flatMap(({ status }, i) => (status === 'fulfilled' ? groups[i] : []));
      expect(won).not.toEqual([]);
      expect(await heldNames()).toEqual(won.toSorted());
    }),
  );
});

const CALLERS = fc.array(
  fc.record({
    names: fc.shuffledSubarray([...'abcdefgh'], { minLength: 2, maxLength: 5 }),
    client: fc.nat(9),
    isRedlock: fc.boolean(),
  }),
  { minLength: 2, maxLength: 10, size: 'max' },
);

test.each([0, 5_000])(
  'competing groups with waitMs %d complete while the clock is paused',
  async (waitMs) => {
    await fc.assert(
      fc.property(CALLERS, async (callers) => {
        await service.close();
        service = new FakeService();
        const clients = Array.from({ length: 10 }, () => service.client());
        const calls = callers.map(async ({ names, client, isRedlock }) => {
          const group = await (isRedlock
            ? new Redlock(clients[client], { retryCount: waitMs / 200 }).acquire(names, 60_000)
            : clients[client].acquireAll(names, { waitMs }));
          if (waitMs > 0) await group.release();
          return names;
        });
        const won = (await withoutClock(Promise.allSettled(calls))).flatMap((result) =>
          result.status === 'fulfilled' ? [result.value] : [],
        );
        expect(won.length).toBeGreaterThanOrEqual(waitMs > 0 ? callers.length : 1);
        expect(await heldNames()).toEqual(waitMs > 0 ? [] : won.flat().toSorted());
      }),
    );
  },
);

test('waits beyond the full queue of another client are served while the clock is paused', async () => {
  const turns = [1_001, 50].flatMap((length) => {
    const client = service.client();
    return Array.from({ length }, () => client.using('lock', { waitMs: 5_000 }, () => {}));
  });
  expect(await withoutClock(Promise.all(turns))).toHaveLength(1_051);
});

test('a call of redlock ends with its wait, even if it keeps meeting conflicts', async () => {
  const held = new LockHeldError('a', { holder: undefined, queueLength: 0, retryAfterMs: 250 } as never);
  const client = service.client();
  const acquire = client.acquire.bind(client);
  let requests = 0;
  // The first lock of each attempt is free, and the second is taken.
  client.acquire = (name, options) =>
    sleep(100).then(() => (requests++ % 2 === 0 ? acquire(name, options) : Promise.reject(held)));
  const startedAt = Date.now();
  const redlock = new Redlock(client, { retryCount: 5, retryDelay: 200, retryJitter: 0 });
  const tookMs = redlock.acquire(['a', 'b'], 60_000).catch(() => Date.now() - startedAt);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await tookMs).toSatisfy((ms: number) => ms >= 1_000 && ms <= 1_200);
});

test('all waiting groups are served, beside a caller that waits for one lock after the other', async () => {
  await fc.assert(
    fc.property(GROUPS, DELAYS, async ([older, ...groups], delays) => {
      const client = clientWith(() => sleep(delays.next().value!));
      const options = { waitMs: 900 };
      const oneByOne = ([name, ...rest]: string[]): Promise<void> =>
        name ? client.using(name, options, () => oneByOne(rest)) : sleep(5);
      const calls = groups.map(async (names) => (await client.acquireAll(names, options)).release());
      await Promise.all([...calls, oneByOne(older.toSorted()), vi.advanceTimersByTimeAsync(1_000)]);
      expect(await heldNames()).toEqual([]);
      await client.close();
    }),
  );
});

test.each([0, 5_000])('100 free locks take two round trips with waitMs %d', async (waitMs) => {
  const names = namesOf(100).reverse();
  const startedAt = Date.now();
  const group = clientWith(() => sleep(10)).acquireAll(names, { waitMs });
  const tookMs = group.then(() => Date.now() - startedAt);
  await vi.advanceTimersByTimeAsync(1_000);
  expect([await tookMs, (await group).map(({ name }) => name)]).toEqual([20, names]);
});

test('a waiting group holds only the locks before the busy one, and none after a cancellation', async () => {
  const client = service.client();
  await client.acquire('c');
  await expect(client.acquireAll([...'abcd'])).rejects.toThrow(LockHeldError);
  const aborter = new AbortController();
  const group = client.acquireAll([...'edcba'], { waitMs: Infinity, signal: aborter.signal });
  await vi.advanceTimersByTimeAsync(1);
  expect(await heldNames()).toEqual([...'abc']);
  aborter.abort('stop');
  await expect(group).rejects.toBe('stop');
  expect(await heldNames()).toEqual(['c']);
});

test('a group whose locks are all busy makes a bounded number of requests per lock', async () => {
  const names = namesOf(100);
  const busy = await service.client().acquireAll(names);
  let requests = 0;
  const group = clientWith(() => requests++).acquireAll(names, { waitMs: Infinity });
  for (const lock of busy) await vi.advanceTimersByTimeAsync(1).then(() => lock.release());
  await group;
  expect(requests).toBeLessThan(18 * names.length);
});

test('all locks of a group get inherited options', async () => {
  const client = service.client();
  await client.acquireAll([...'abc'], Object.create({ owner: 'job' }));
  expect((await client.list({ owner: 'job' })).locks).toHaveLength(3);
});

test('a group outlasts a rate limit as long as it makes progress', async () => {
  const limited = new HoldfastError('rate_limited', '', { retryable: true });
  const tried = new Set<string>(['a', 'b']);
  const client = clientWith((name) => {
    if (name === 'never' || (!tried.has(name) && tried.add(name))) throw limited;
  });
  await (await client.acquireAll([...'abcd'])).release();
  await expect(client.acquireAll(['a', 'b', 'never'])).rejects.toBe(limited);
});
