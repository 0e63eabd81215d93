/** All calls other than the plain lock, over a WebSocket, over plain HTTP, and with the fake service. */
import { Socket } from 'node:net';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { LockHeldError, LockLostError, type LockState } from '../../../../src/client/index.ts';
import { http } from '../../../../src/client/http-link.ts';
import { pause } from '../../../../harness/servers/holdfast.ts';
import { aborted, EVENTUALLY, useServices } from '../server.ts';
import { until } from '../../../../harness/patience.ts';

const services = useServices();
const [[, live], [, fake]] = services;

test('the frames of a release and an acquire leave in one write', async () => {
  const holdfast = live.client();
  const first = await holdfast.acquire('written-first');
  const writev = vi.spyOn(Socket.prototype, '_writev');
  onTestFinished(() => writev.mockRestore());
  await Promise.all([first.release(), holdfast.acquire('written-second')]);
  expect(writev.mock.calls.map(([chunks]) => chunks.length)).toContain(2);
});

describe.concurrent.each([
  ['websocket', live],
  ['http', live],
  ['fake', fake],
] as const)('over %s', (transport, service) => {
  const client = () => service.client({ transport: transport === 'http' ? http : undefined, owner: 'me' });
  const named = (name: string) => `${transport}/${name}`;

  test('locks are acquired, rejected, waited for, renewed, force-released and released', async () => {
    const holdfast = client();
    const name = named('plain');
    const lock = await holdfast.acquire(name, { ttlMs: 60_000, metadata: { a: 1 } });
    await expect(holdfast.acquire(name)).rejects.toMatchObject({
      code: 'lock_held',
      holder: { owner: 'me' },
    });
    await lock.renew({ ttlMs: 600_000 });
    expect(lock.remainingMs()).toBeGreaterThan(500_000);
    const waiting = holdfast.acquire(name, { waitMs: 60_000, ttlMs: 6_000 });
    await until(async () => (await holdfast.get(name)).queueLength === 1, EVENTUALLY);
    await lock.release();
    const next = await waiting;
    expect(await holdfast.verify(name, next.fencingToken)).toMatchObject({ current: true });
    expect(await holdfast.forceRelease(name, { reason: 'a test' })).toBe(1);
    expect(await aborted(next.signal)).toBeInstanceOf(LockLostError);
    expect(await holdfast.get(name)).toMatchObject({ name, held: false, holders: [] });
  });

  test('an invalid call fails without affecting the others', async () => {
    const holdfast = client();
    const results = await Promise.allSettled(
      ['one', 'two\n', 'three'].map((name) => holdfast.acquire(named(`mixed/${name}`))),
    );
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect(results[1]).toMatchObject({ reason: { code: 'bad_request', retryable: false } });
  });

  test('a semaphore admits as many holders as it has permits', async () => {
    const pool = client().semaphore(named('pool'), 2);
    const first = await pool.acquire();
    const second = await pool.tryAcquire({ ttlMs: 5_000 });
    expect(second).not.toBeNull();
    expect(await pool.tryAcquire()).toBeNull();
    await first.release();
    expect(await pool.using({}, (lock) => lock.name)).toBe(named('pool'));
    await expect(client().acquire(named('pool'))).rejects.toMatchObject({ code: 'mode_conflict' });
    await second!.release();
  });

  test('a session renews all its locks, and its end releases them', async () => {
    const holdfast = client();
    const session = await holdfast.session({ ttlMs: 4_500 });
    const locks = await Promise.all(['a', 'b', 'c'].map((name) => session.acquire(named(`session/${name}`))));
    await expect(session.acquire(named('session/d'), { ttlMs: 5_000 })).rejects.toThrow(/session/);
    await pause(4_700);
    for (const lock of locks) lock.assertHeld();
    expect(session.remainingMs()).toBeGreaterThan(0);
    await locks[0].release();
    await session.end();
    expect(locks[1].signal.reason).toMatchObject({ reason: 'session_ended' });
    expect(locks[0].signal.aborted).toBe(false);
    for (const { name } of locks) expect(await holdfast.get(name)).toMatchObject({ held: false });
  });

  test('acquireAll acquires all locks or none', async () => {
    const holdfast = client();
    const names = ['c', 'a', 'b'].map((name) => named(`all/${name}`));
    const taken = await holdfast.acquire(names[2]);
    await expect(holdfast.acquireAll(names)).rejects.toThrow(LockHeldError);
    await expect(holdfast.acquireAll(names, { waitMs: 50 })).rejects.toThrow(LockHeldError);
    expect(await holdfast.get(names[1])).toMatchObject({ held: false });
    await expect(holdfast.acquireAll([names[0], names[0]])).rejects.toThrow(/twice/);
    const both = Promise.all([
      holdfast.acquireAll(names, { waitMs: 10_000 }).then((locks) => locks.release()),
      holdfast.acquireAll(names.toReversed(), { waitMs: 10_000 }).then((locks) => locks.release()),
    ]);
    await taken.release();
    await both;
    const locks = await holdfast.acquireAll(names);
    expect(locks.map((lock) => lock.name)).toEqual(names);
    expect(locks.remainingMs()).toBeGreaterThan(0);
    expect(locks.signal.aborted).toBe(false);
    await locks[Symbol.asyncDispose]();
    expect(await holdfast.get(names[0])).toMatchObject({ held: false });
  });

  test('the next candidate leads when the leader resigns or loses its lock', async () => {
    const holdfast = client();
    const name = named('leader');
    const first = await holdfast.elect(name);
    const leaderships: number[] = [];
    const standing = (async () => {
      for await (const leadership of holdfast.elect(name)) {
        leaderships.push(leadership.fencingToken);
        if (leaderships.length === 2) break;
      }
    })();
    await until(async () => (await holdfast.get(name)).queueLength === 1, EVENTUALLY);
    await first.release();
    await standing;
    expect(leaderships).toHaveLength(2);
    expect(leaderships[0]).toBeGreaterThan(first.fencingToken);
    expect(leaderships[1]).toBeGreaterThan(leaderships[0]);
    expect(await holdfast.get(name)).toMatchObject({ held: false });
  });

  test('a watch yields the current state, then each change, and ends with its loop', async () => {
    const holdfast = client();
    const name = named('watched');
    const seen: boolean[] = [];
    let lock = await holdfast.acquire(name);
    const states: LockState[] = [];
    for await (const state of holdfast.watch(name)) {
      expect(state.name).toBe(name);
      states.push(state);
      if (seen.at(-1) === state.held) continue;
      seen.push(state.held);
      if (seen.length === 3) break;
      if (state.held) await lock.release();
      else lock = await holdfast.acquire(name);
    }
    expect(seen).toEqual([true, false, true]);
    const revisions = states.map(({ revision }) => revision);
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
    const aborter = new AbortController();
    const endless = (async () => {
      for await (const _ of holdfast.watch(name, { signal: aborter.signal })) aborter.abort();
    })();
    await endless;
    await lock.release();
  });

  test('claims can be used by their tokens', async () => {
    const holdfast = client();
    const name = named('by-token');
    const lock = await holdfast.acquire(name, { maxHoldMs: 0 });
    expect(await holdfast.renew(name, lock.lockToken, { ttlMs: 5_000 })).toMatchObject({
      fencingToken: lock.fencingToken,
      ttlMs: 5_000,
    });
    await holdfast.release(name, lock.lockToken);
    await expect(holdfast.release(name, lock.lockToken)).rejects.toMatchObject({ code: 'not_held' });
    await expect(lock.release()).rejects.toThrow(LockLostError);
  });
});

describe.each(services)('with %s', (_, service) => {
  test('a listing returns one page, or iterates over all', async () => {
    const holdfast = service.client();
    const names = Array.from({ length: 7 }, (_, i) => `listed/${i}`);
    await using locks = await holdfast.acquireAll(names);
    const page = await holdfast.list({ prefix: 'listed/', limit: 3 });
    expect(page.locks.length).toBeLessThanOrEqual(3);
    expect(page.nextCursor).toBeTypeOf('string');
    const found: string[] = [];
    for await (const { name, held } of holdfast.list({ prefix: 'listed/', limit: 3 }))
      if (held) found.push(name);
    expect(found.toSorted()).toEqual(locks.map(({ name }) => name));
    await expect(holdfast.list({ limit: 0 })).rejects.toMatchObject({ code: 'bad_request' });
  });

  test('close can release the held locks and notifies their holders', async () => {
    const holdfast = service.client();
    const lock = await holdfast.acquire('closed');
    const waiting = holdfast.acquire('closed', { waitMs: 60_000 }).catch((error: unknown) => error);
    await until(async () => (await holdfast.get('closed')).queueLength === 1, EVENTUALLY);
    await holdfast.close({ releaseLocks: true });
    expect(lock.signal.reason).toMatchObject({ reason: 'closed' });
    expect(await waiting).toMatchObject({ code: 'closed' });
    expect(await service.client().get('closed')).toMatchObject({ held: false, queueLength: 0 });
    await expect(holdfast.acquire('closed')).rejects.toMatchObject({ code: 'closed' });
  });
});
