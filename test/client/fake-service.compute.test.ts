/** What only the fake service offers: expiry on demand, outages and fake timers. live/ tests its rules. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { type Holdfast, type Lock, LockLostError, UnavailableError } from '../../src/client/index.ts';
import * as Client from '../../src/client/limits.ts';
import { FakeService } from '../../src/client/testing/fake-service.ts';
import { LIMITS } from '../../src/platform/limits.ts';

let service: FakeService;
let a: Holdfast;
let b: Holdfast;

function start(): void {
  service = new FakeService();
  [a, b] = [service.client(), service.client()];
}

afterEach(async () => {
  await service.close();
  vi.useRealTimers();
});

/** Shows how the call has ended so far. */
function outcomeOf<T>(call: Promise<T>): { value?: T; error?: unknown } {
  const outcome: { value?: T; error?: unknown } = {};
  call.then(
    (value) => (outcome.value = value),
    (error: unknown) => (outcome.error = error),
  );
  return outcome;
}

describe.each(['real', 'fake'])('with %s timers', (timers) => {
  beforeEach(() => {
    if (timers === 'fake') vi.useFakeTimers();
    start();
  });

  test('close ends its grace period even if nothing advances the clock', async () => {
    await a.acquire('x');
    await a.close({ graceMs: 10 });
    expect(await b.tryAcquire('x')).toBeNull();
  });

  test('close releases locks if it is asked to', async () => {
    await a.acquire('x');
    await a.close({ releaseLocks: true });
    expect(await b.tryAcquire('x')).not.toBeNull();
  });

  test('expire aborts the signal, and then grants the next waiter', async () => {
    const lock = await a.acquire('x');
    expect(await b.tryAcquire('x')).toBeNull();
    const next = outcomeOf(b.using('x', { waitMs: 60_000 }, () => lock.signal.aborted));
    expect(await service.expire('x')).toBe(1);
    expect(lock.signal.reason).toBeInstanceOf(LockLostError);
    expect(lock.signal.reason).toMatchObject({ reason: 'expired' });
    expect(next).toEqual({ value: true });
    expect(await service.expire('x')).toBe(0);
  });

  test('expire ends one permit, or a whole session, and reaches a client in an outage', async () => {
    const permits = [await a.semaphore('pool', 2).acquire(), await b.semaphore('pool', 2).acquire()];
    service.startOutage(b);
    await service.expire('pool', { fencingToken: permits[1].fencingToken });
    expect(permits.map(({ signal }) => signal.aborted)).toEqual([false, true]);
    const session = await a.session();
    const locks = await session.acquireAll(['one', 'two']);
    await service.expire('one');
    expect([session, ...locks].map(({ signal }) => signal.aborted)).toEqual([true, true, true]);
    expect(await a.get('two')).toMatchObject({ held: false });
  });

  test('a call during an outage completes when the outage ends', async () => {
    service.startOutage();
    const acquiring = service.client({ timeoutMs: 600_000 }).acquire('x');
    await expect(a.list()).rejects.toThrow(UnavailableError);
    service.endOutage();
    expect((await acquiring).name).toBe('x');
  });

  test('invalid arguments are rejected', async () => {
    await expect(service.expire(1 as never)).rejects.toThrow(/name of a lock/);
    expect(() => service.startOutage(new FakeService().client())).toThrow(/not created by this/);
    expect(() => service.client('url' as never)).toThrow(/an object/);
  });
});

describe.each([
  ['all timers, advanced asynchronously', {}, (ms: number) => vi.advanceTimersByTimeAsync(ms)],
  ['all timers, advanced synchronously', {}, (ms: number) => vi.advanceTimersByTime(ms)],
  ['only setTimeout', { toFake: ['setTimeout', 'clearTimeout'] }, (ms: number) => vi.advanceTimersByTime(ms)],
] as const)('with fakes for %s', (_, settings, advance) => {
  async function pass(ms: number): Promise<void> {
    await advance(ms);
    await vi.advanceTimersByTimeAsync(0);
  }

  beforeEach(() => {
    start();
    vi.useFakeTimers({ now: 2_000_000_000_000, ...(settings as object) });
  });

  test('locks, sessions and waits last for an hour', async () => {
    const lock = await a.acquire('x', { ttlMs: 1_000_000 });
    const inSession = await (await a.session({ ttlMs: 1_000_000 })).acquire('y');
    const waiting = outcomeOf(b.acquire('x', { waitMs: Infinity }));
    const timed = outcomeOf(b.acquire('y', { waitMs: 3_000_000 }));
    await pass(3_600_000);
    expect([lock.signal.aborted, inSession.signal.aborted, waiting]).toEqual([false, false, {}]);
    expect(timed.error).toMatchObject({ code: 'wait_timeout' });
    await lock.release();
    await pass(0);
    expect(waiting.value?.remainingMs()).toBeGreaterThan(0);
  });

  test('in a long outage calls fail, and the holder stops before a waiter gets the lock', async () => {
    const lock = await a.acquire('x');
    const events: string[] = [];
    lock.on('danger', () => events.push('danger'));
    lock.signal.addEventListener('abort', () => events.push('abort'));
    void b.acquire('x', { waitMs: Infinity }).then(() => events.push('granted'));
    service.startOutage(a);
    const failed = outcomeOf(a.acquire('y'));
    await pass(60_000);
    expect(events).toEqual(['danger', 'abort', 'granted']);
    expect(failed.error).toBeInstanceOf(UnavailableError);
    service.endOutage(a);
    expect(await a.get('y')).toMatchObject({ held: false });
  });

  test.each([1_000, 15_000, 45_000, 100_000])('a lock and a wait outlast an outage of %d ms', async (ms) => {
    const lock = await a.acquire('x', { ttlMs: 120_000 });
    const waiting = outcomeOf(b.acquire('x', { waitMs: Infinity }));
    await pass(1_000);
    service.startOutage();
    await pass(ms);
    service.endOutage();
    expect(await a.get('x')).toMatchObject({ held: true, queueLength: 1 });
    await pass(200_000);
    await lock.release();
    await pass(0);
    expect(waiting.value).toBeDefined();
  });
});

describe('on a fake clock', () => {
  beforeEach(() => {
    vi.useFakeTimers();
    start();
  });

  const LEAVINGS: [string, (lock: Lock) => unknown][] = [
    ['kept', (lock) => lock.release({ keepMs: 60_000 })],
    ['detached', (lock) => lock.detach()],
  ];
  test.each(LEAVINGS)('a %s lock is not renewed, and leaves no timer', async (_, leave) => {
    await leave(await a.acquire('x', { ttlMs: 60_000 }));
    vi.advanceTimersByTime(59_999);
    expect(await b.get('x')).toMatchObject({ held: true });
    vi.advanceTimersByTime(1);
    expect(await b.get('x')).toMatchObject({ held: false });
    await vi.runAllTimersAsync();
  });

  test('an adopted lock has a fresh deadline, and renews itself until maxHoldMs', async () => {
    const handle = (await a.acquire('x')).detach();
    vi.advanceTimersByTime(25_000);
    const lock = await b.adopt(handle, { maxHoldMs: 100_000 });
    expect(lock.remainingMs()).toBe(29_930);
    vi.advanceTimersByTime(100_000);
    lock.assertHeld();
    vi.advanceTimersByTime(30_000);
    expect(lock.signal.reason).toMatchObject({ reason: 'expired' });
  });

  test('a handle has the shorter TTL of a renewal that may still arrive', async () => {
    const lock = await a.acquire('x');
    const renewing = lock.renew({ ttlMs: 5_000 });
    expect(lock.detach().ttlMs).toBe(5_000);
    await renewing;
  });

  test('close waits for a keep', async () => {
    const kept = (await a.acquire('x')).release({ keepMs: 60_000 });
    await a.close();
    await kept;
    expect((await b.get('x')).holders).toMatchObject([{ expiresInMs: 60_000 }]);
  });

  test('using reports a keep that failed, and does not release the lock instead', async () => {
    const using = outcomeOf(a.using('x', { keepMs: 60_000 }, () => service.startOutage()));
    await vi.advanceTimersByTimeAsync(10_500);
    expect(using.error).toBeInstanceOf(UnavailableError);
    service.endOutage();
    await vi.advanceTimersByTimeAsync(10_000);
    expect(await b.get('x')).toMatchObject({ held: true });
  });

  test('setting the date forward counts as time that has passed', async () => {
    await a.using('x', { keepMs: 600_000 }, () => {});
    vi.setSystemTime(Date.now() + 600_000);
    expect(await b.tryAcquire('x')).not.toBeNull();
  });

  test('a lock survives the return to real timers', async () => {
    const lock = await a.acquire('x', { ttlMs: 600_000 });
    vi.advanceTimersByTime(3_600_000);
    vi.useRealTimers();
    await expect(b.acquire('x', { waitMs: 5 })).rejects.toMatchObject({ code: 'wait_timeout' });
    await lock.release();
  });

  test("the queue is bounded, and the bounds are the real service's", async () => {
    await a.acquire('x');
    for (let i = 0; i < LIMITS.waitersMax; i++) outcomeOf(b.acquire('x', { waitMs: 60_000 }));
    await expect(b.acquire('x', { waitMs: 1 })).rejects.toMatchObject({ code: 'queue_full' });
    expect([Client.WAITERS_MAX, Client.LIST_LIMIT, Client.LIST_LIMIT_MAX, Client.RETRY_AFTER_MS]).toEqual([
      LIMITS.waitersMax,
      LIMITS.listLimitDefault,
      LIMITS.listLimitMax,
      LIMITS.retryAfterMs,
    ]);
  });
});
