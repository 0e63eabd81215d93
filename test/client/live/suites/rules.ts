/** The rules of the service as a client sees them. The fake service must follow them like the real one. */
import { describe, expect, test } from 'vitest';
import type { AcquireOptions, Holdfast } from '../../../../src/client/index.ts';
import { aborted, EVENTUALLY, useServices } from '../server.ts';
import { until } from '../../../../harness/patience.ts';

const services = useServices();
const TOKEN = 'a'.repeat(22);

describe.concurrent.each(services)('%s', (_, service) => {
  test('grants waiting readers together, and lets none overtake a writer', async () => {
    const holdfast = service.client();
    const name = 'rules/queue';
    const first = await holdfast.acquire(name, { mode: 'shared' });
    const contended = new Promise<void>((resolve) => first.on('contended', resolve));
    const [writer, ...readers] = (['exclusive', 'shared', 'shared'] as const).map((mode) =>
      holdfast.acquire(name, { mode, waitMs: 60_000 }),
    );
    await contended;
    expect(await holdfast.tryAcquire(name, { mode: 'shared' })).toBeNull();
    await first.release();
    expect(await holdfast.get(name)).toMatchObject({ mode: 'exclusive', queueLength: 2 });
    await (await writer).release();
    await Promise.all(readers);
    expect(await holdfast.get(name)).toMatchObject({ mode: 'shared', holders: [{}, {}], queueLength: 0 });
  });

  test('counts permits, and lets no small request overtake a large one', async () => {
    const holdfast = service.client();
    const name = 'rules/permits';
    const semaphore = holdfast.semaphore(name, 5);
    const [one, three] = [await semaphore.acquire({ permits: 1 }), await semaphore.acquire({ permits: 3 })];
    expect((await holdfast.get(name)).holders.map(({ permits }) => permits)).toEqual([undefined, 3]);
    expect(await semaphore.tryAcquire({ permits: 2 })).toBeNull();
    const large = semaphore.acquire({ permits: 5, waitMs: 60_000 });
    await until(async () => (await holdfast.get(name)).queueLength === 1, EVENTUALLY);
    await one.release();
    await expect(semaphore.acquire()).rejects.toMatchObject({ code: 'lock_held', holder: { permits: 3 } });
    await three.release();
    await large;
    expect((await holdfast.list({ prefix: name })).locks).toMatchObject([{ holders: [{ permits: 5 }] }]);
  });

  test.each([
    { permits: 1 },
    { mode: 'shared', permits: 2 },
    ...[0, 1.5, 4].map((permits) => ({ mode: 'semaphore', limit: 3, permits })),
  ])('rejects the options %j', async (options) => {
    const attempt = service.client().acquire('rules/invalid-permits', options as AcquireOptions);
    await expect(attempt).rejects.toThrow(/^permits must be/);
  });

  test('a downgrade admits the readers at the head of the queue, and keeps the lock', async () => {
    const holdfast = service.client();
    const name = 'rules/downgrade';
    const lock = await holdfast.acquire(name);
    const [reader, writer] = (['shared', 'exclusive'] as const).map((mode) =>
      holdfast.acquire(name, { mode, waitMs: 60_000 }),
    );
    await until(async () => (await holdfast.get(name)).queueLength === 2, EVENTUALLY);
    await lock.downgrade();
    await lock.downgrade();
    const holders = [lock, await reader].map(({ fencingToken }) => ({ fencingToken, mode: 'shared' }));
    expect(await holdfast.get(name)).toMatchObject({ mode: 'shared', holders, queueLength: 1 });
    await lock.renew();
    await Promise.all([lock.release(), reader.then((shared) => shared.release()), writer]);
    await expect(lock.downgrade()).rejects.toMatchObject({ code: 'lock_lost', reason: 'released' });
  });

  test('a downgrade fails for a semaphore, and reports a claim that has ended', async () => {
    const holdfast = service.client();
    const permit = await holdfast.semaphore('rules/downgrade-permit', 2).acquire();
    await expect(permit.downgrade()).rejects.toMatchObject({ code: 'mode_conflict' });
    permit.assertHeld();
    const lock = await holdfast.acquire('rules/downgrade-lost');
    await holdfast.release(lock.name, lock.lockToken);
    await expect(lock.downgrade()).rejects.toMatchObject({ code: 'lock_lost' });
    expect(lock.signal.aborted).toBe(true);
  });

  test('a nested call gets neither a downgraded lock as exclusive, nor more permits', async () => {
    const holdfast = service.client();
    const conflict = { code: 'mode_conflict' };
    await holdfast.using('rules/nested-downgrade', { reentrant: true }, async (lock) => {
      await lock.downgrade();
      await holdfast.using(lock.name, { reentrant: true, mode: 'shared' }, () => {});
      await expect(holdfast.using(lock.name, { reentrant: true }, () => {})).rejects.toMatchObject(conflict);
    });
    const semaphore = holdfast.semaphore('rules/nested-permits', 5);
    await semaphore.using({ reentrant: true, permits: 2 }, async () => {
      await semaphore.using({ reentrant: true }, () => {});
      await expect(semaphore.using({ reentrant: true, permits: 3 }, () => {})).rejects.toMatchObject(
        conflict,
      );
    });
  });

  test('delays a lock after a loss, but not after a release', async () => {
    const holdfast = service.client();
    const name = 'rules/delay';
    await (await holdfast.acquire(name, { lockDelayMs: 300_000 })).release();
    const lock = await holdfast.acquire(name, { lockDelayMs: 300_000 });
    await holdfast.forceRelease(name, { reason: 'a test' });
    expect(await aborted(lock.signal)).toMatchObject({ reason: 'forced' });
    expect(await holdfast.get(name)).toMatchObject({ held: false, delayEndsInMs: expect.any(Number) });
    await expect(holdfast.acquire(name)).rejects.toThrow(/is delayed for \d+ ms/);
  });

  test('a forced release ends one lock of a session, and leaves the others', async () => {
    const holdfast = service.client();
    const session = await holdfast.session();
    const [forced, other] = await session.acquireAll(['rules/forced-member', 'rules/other-member']);
    await holdfast.forceRelease(forced.name, { reason: 'a test' });
    expect(await aborted(forced.signal)).toMatchObject({ reason: 'forced' });
    expect([session.signal.aborted, other.signal.aborted]).toEqual([false, false]);
    await session.end();
    await until(async () => !(await holdfast.get(other.name)).held);
  });

  test('grants a waiter when the delay is over', async () => {
    const holdfast = service.client();
    await holdfast.acquire('rules/short-delay', { lockDelayMs: 50 });
    const waiting = holdfast.acquire('rules/short-delay', { waitMs: 60_000 });
    await holdfast.forceRelease('rules/short-delay', { reason: 'a test' });
    expect((await waiting).remainingMs()).toBeGreaterThan(0);
  });

  test('rejects the waits of a session that ends, and renewals of its locks', async () => {
    const holdfast = service.client();
    const session = await holdfast.session();
    const lock = await session.acquire('rules/session');
    await expect(holdfast.renew(lock.name, lock.lockToken)).rejects.toMatchObject({ code: 'session_bound' });
    const waiting = session.acquire(lock.name, { waitMs: 60_000 }).catch((error: unknown) => error);
    await until(async () => (await holdfast.get(lock.name)).queueLength === 1, EVENTUALLY);
    await session.end();
    expect(await waiting).toMatchObject({ code: 'session_ended' });
    expect(await holdfast.get(lock.name)).toMatchObject({ held: false, queueLength: 0 });
    await expect(session.acquire(lock.name)).rejects.toMatchObject({ code: 'session_ended' });
  });

  test('lists the locks of one owner', async () => {
    const holdfast = service.client();
    await holdfast.acquire('rules/listed/a', { owner: 'one', metadata: { n: 1 } });
    await holdfast.acquire('rules/listed/b', { owner: 'other' });
    const names: string[] = [];
    for await (const { name } of holdfast.list({ prefix: 'rules/listed/', owner: 'one' })) names.push(name);
    expect(names).toEqual(['rules/listed/a']);
  });

  test.each<[string, (holdfast: Holdfast) => Promise<unknown>]>([
    ['a name of too many bytes', (holdfast) => holdfast.acquire('ü'.repeat(257))],
    ['a name with a C1 character', (holdfast) => holdfast.get('a\u0085')],
    ['an owner of too many bytes', (holdfast) => holdfast.acquire('a', { owner: 'ü'.repeat(129) })],
    ['an owner with a line break', (holdfast) => holdfast.session({ owner: 'a\nb' })],
    ['metadata that is no object', (holdfast) => holdfast.acquire('a', { metadata: [] as never })],
    [
      'metadata of too many bytes',
      (holdfast) => holdfast.renew('a', TOKEN, { metadata: { a: 'ü'.repeat(600) } }),
    ],
    ['a short token', (holdfast) => holdfast.release('a', 'short')],
    ['a token with a space', (holdfast) => holdfast.renew('a', `${TOKEN} `)],
    ['a verify without a token', (holdfast) => holdfast.verify('a', {})],
    ['an empty reason', (holdfast) => holdfast.forceRelease('a', { reason: '' })],
    ['a page that is too long', (holdfast) => holdfast.list({ limit: 1_001 })],
  ])('rejects %s', async (_what, call) => {
    await expect(call(service.client())).rejects.toMatchObject({ code: 'bad_request' });
  });
});
