import { describe, expect, test } from 'vitest';
import { freePorts } from '../../../../src/cli/dev/servers/ports.ts';
import {
  HoldfastError,
  type Lock,
  LockHeldError,
  LockLostError,
  UnavailableError,
  WaitTimeoutError,
} from '../../../../src/client/index.ts';
import { pause } from '../../../../harness/servers/holdfast.ts';
import { aborted, EVENTUALLY, useServer, useServices } from '../server.ts';
import { until } from '../../../../harness/patience.ts';

const live = useServer();
const services = useServices();

describe.concurrent.each(services)('a lock of %s', (_, service) => {
  test('is acquired, read, renewed and released', async () => {
    const holdfast = service.client({ owner: 'me' });
    const askedAt = performance.now();
    const lock = await holdfast.acquire('life/größe', { ttlMs: 100_000, metadata: { for: 'ü' } });
    expect(lock).toMatchObject({ name: 'life/größe' });
    expect(lock.lockToken).toMatch(/^[\w-]{22}$/);
    expect(lock.remainingMs() + performance.now() - askedAt).toBeGreaterThan(99_000);
    expect(lock.remainingMs()).toBeLessThan(100_000);
    expect(lock.signal.aborted).toBe(false);
    lock.assertHeld();
    expect(await holdfast.get('life/größe')).toMatchObject({
      name: 'life/größe',
      held: true,
      mode: 'exclusive',
      holders: [{ owner: 'me', fencingToken: lock.fencingToken, metadata: { for: 'ü' } }],
    });
    expect(await holdfast.verify('life/größe', lock)).toMatchObject({ current: true });
    expect(await holdfast.verify('life/größe', lock.fencingToken + 1)).toEqual({ current: false });
    await lock.renew({ ttlMs: 600_000 });
    expect(lock.remainingMs()).toBeGreaterThan(500_000);
    await lock.renew({ ttlMs: 50_000 });
    expect(lock.remainingMs()).toBeLessThan(50_000);
    await lock.release();
    expect(lock.remainingMs()).toBe(0);
    expect(() => lock.assertHeld()).toThrow(LockLostError);
    expect(lock.signal.aborted).toBe(false);
    expect(await holdfast.get('life/größe')).toMatchObject({ held: false, holders: [] });
    const next = await holdfast.acquire('life/größe');
    expect(next.fencingToken).toBeGreaterThan(lock.fencingToken);
    await next.release();
  });

  test('is denied to others, whose error names the holder', async () => {
    const holdfast = service.client({ owner: 'first' });
    await using lock = await holdfast.acquire('taken');
    const rejection = await service
      .client()
      .acquire('taken')
      .catch((error: unknown) => error);
    expect(rejection).toBeInstanceOf(LockHeldError);
    expect(rejection).toMatchObject({
      code: 'lock_held',
      lock: 'taken',
      holder: { owner: 'first', fencingToken: lock.fencingToken },
    });
    expect((rejection as LockHeldError).retryAfterMs).toBeGreaterThan(0);
    expect((rejection as Error).stack).toContain('lock.ts');
    expect(await holdfast.tryAcquire('taken')).toBeNull();
    expect(await holdfast.tryAcquire('taken', { waitMs: 20 })).toBeNull();
    await expect(holdfast.acquire('taken', { waitMs: 20 })).rejects.toThrow(WaitTimeoutError);
  });

  test('is waited for in turn, and renews itself while it is held', async () => {
    const holdfast = service.client();
    const first = await holdfast.acquire('turns', { ttlMs: 4_500 });
    const waiting = holdfast.acquire('turns', { waitMs: 60_000 });
    await pause(4_700);
    first.assertHeld();
    const released = first.release();
    const second = await waiting;
    await released;
    expect(second.fencingToken).toBeGreaterThan(first.fencingToken);
    await second.release();
  });

  test('ends one TTL after maxHoldMs at the latest: danger first, then the signal', async () => {
    const holdfast = service.client();
    const lock = await holdfast.acquire('short', { ttlMs: 1_000, maxHoldMs: 0 });
    const order: string[] = [];
    const { signal } = lock;
    lock.on('danger', () => order.push('danger'));
    signal.addEventListener('abort', () => order.push('abort'));
    expect(await aborted(signal)).toMatchObject({ name: 'LockLostError', reason: 'expired', lock: 'short' });
    expect(order).toEqual(['danger', 'abort']);
    await expect(lock.release()).rejects.toThrow(LockLostError);
    await lock[Symbol.asyncDispose]();
  });

  test('an acquire that is aborted leaves nothing held and nobody waiting', async () => {
    const holdfast = service.client();
    const first = await holdfast.acquire('aborted');
    const aborter = new AbortController();
    const waiting = holdfast.acquire('aborted', { waitMs: 60_000, signal: aborter.signal });
    await until(async () => (await holdfast.get('aborted')).queueLength === 1, EVENTUALLY);
    aborter.abort(new Error('no more'));
    await expect(waiting).rejects.toThrow('no more');
    await first.release();
    expect(await holdfast.get('aborted')).toMatchObject({ held: false, queueLength: 0 });
    await expect(holdfast.acquire('aborted', { signal: aborter.signal })).rejects.toThrow('no more');
  });
});

describe.concurrent.each(services)('using with %s', (_, service) => {
  test('gives what the work gave, and releases', async () => {
    const holdfast = service.client();
    expect(await holdfast.using('work', {}, async (lock) => lock.fencingToken)).toBeGreaterThan(0);
    await expect(
      holdfast.using('work', {}, () => {
        throw new Error('the work failed');
      }),
    ).rejects.toThrow('the work failed');
    expect(await holdfast.get('work')).toMatchObject({ held: false });
  });

  test('rejects when the lock was lost meanwhile, whatever the work returned', async () => {
    const holdfast = service.client();
    const work = async (lock: Lock) => {
      await aborted(lock.signal);
      return 'done';
    };
    const options = { ttlMs: 1_000, maxHoldMs: 0 };
    await expect(holdfast.using('lost', options, work)).rejects.toThrow(LockLostError);
  });
});

describe.each(services)('invalid calls to %s', (_, service) => {
  test.each([
    [{ ttlMs: 999 }, /ttlMs must be an integer from 1000 to 86400000, not 999/],
    [{ ttlMs: 1_500.5 }, /ttlMs/],
    [{ waitMs: -1 }, /waitMs/],
    [{ waitMs: Number.NaN }, /waitMs/],
    [{ limit: 3 }, /limit must be given for a semaphore/],
    [{ mode: 'semaphore' as const }, /limit/],
    [{ mode: 'semaphore' as const, limit: 10_001 }, /10000/],
    [{ metadata: { long: 'x'.repeat(1_024) } }, /metadata/],
    [{ owner: 'x'.repeat(257) }, /owner/],
  ])('%j is rejected with the name of the option', async (options, message) => {
    const rejection = await service
      .client()
      .acquire('wrong', options)
      .catch((error: unknown) => error);
    expect(rejection).toBeInstanceOf(HoldfastError);
    expect(rejection).toMatchObject({
      code: 'bad_request',
      retryable: false,
      message: expect.stringMatching(message),
    });
  });

  test.each(['', '.', 'a\nb', 'x'.repeat(513), 42 as unknown as string])('the name %j', async (name) => {
    await expect(service.client().acquire(name)).rejects.toMatchObject({ code: 'bad_request' });
  });
});

describe('a wrong address', () => {
  test('an invalid URL is rejected immediately', () => {
    expect(() => live.client({ url: 'localhost:7420' })).toThrow(/http:\/\/127\.0\.0\.1:7420/);
    expect(() => live.client({ url: [] })).toThrow(/url/);
  });

  test('an unreachable server is reported within the timeout', async () => {
    const [port] = await freePorts(1);
    const holdfast = live.client({ url: `http://127.0.0.1:${port}`, timeoutMs: 300 });
    const rejection = await holdfast.acquire('nobody').catch((error: unknown) => error);
    expect(rejection).toBeInstanceOf(UnavailableError);
    expect((rejection as Error).message).toContain(`127.0.0.1:${port}`);
  });
});
