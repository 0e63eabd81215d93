/** Locks that outlive their `Lock` object: `detach` and `adopt`, and `keepMs`. */
import { describe, expect, test } from 'vitest';
import { http } from '../../../../src/client/http-link.ts';
import { type Holdfast, type LockHandle, LockLostError } from '../../../../src/client/index.ts';
import { aborted, useServices } from '../server.ts';

const [[, live], [, fake]] = useServices();
const KEEP_MS = 3_600_000;

async function leftMsOf(holdfast: Holdfast, name: string): Promise<number | undefined> {
  return (await holdfast.get(name)).holders[0]?.expiresInMs;
}

describe.concurrent.each([
  ['websocket', live],
  ['http', live],
  ['fake', fake],
] as const)('over %s', (transport, service) => {
  const client = (place?: string) =>
    service.client({ transport: transport === 'http' ? http : undefined, place });
  const named = (name: string) => `handover/${transport}/${name}`;

  test('a detached lock stays held, and another client adopts it', async () => {
    const [first, second] = [client(), client()];
    const name = named('job');
    const lock = await first.acquire(name);
    await lock.renew({ ttlMs: 600_000 });
    const handle = lock.detach();
    const { lockToken, fencingToken } = lock;
    expect(handle).toStrictEqual({ name, lockToken, fencingToken, ttlMs: 600_000 });
    expect(lock.remainingMs()).toBe(0);
    expect(() => lock.detach()).toThrow(/detached/);
    await expect(lock.renew()).rejects.toMatchObject({ reason: 'detached' });
    await lock.release();
    await lock[Symbol.asyncDispose]();
    await first.close();
    expect(lock.signal.aborted).toBe(false);
    const adopted = await second.adopt(JSON.parse(JSON.stringify(handle)) as LockHandle);
    expect(adopted).toMatchObject({ name, fencingToken });
    await expect(client().adopt(handle)).rejects.toMatchObject({ code: 'lock_lost', reason: 'not_held' });
    await expect(second.release(name, lockToken)).rejects.toMatchObject({ code: 'not_held' });
    expect(adopted.remainingMs()).toBeGreaterThan(500_000);
    expect(adopted.remainingMs()).toBeLessThan(600_000);
    await adopted.release();
    expect(await second.get(name)).toMatchObject({ held: false });
    const error = await second.adopt(handle).catch((error: unknown) => error);
    expect(error).toBeInstanceOf(LockLostError);
    expect(error).toMatchObject({ lock: name, reason: 'not_held' });
  });

  test('using returns the handle of a lock that its work detached', async () => {
    const holdfast = client();
    const handle = await holdfast.using(named('using'), { keepMs: KEEP_MS }, (lock) => lock.detach());
    expect(await leftMsOf(holdfast, handle.name)).toBeLessThanOrEqual(30_000);
    // The handle has the full name, so the adopter's place does not apply.
    const adopted = await client('elsewhere').adopt({ ...handle, ttlMs: 6_000 });
    expect(adopted.remainingMs()).toBeLessThan(6_000);
    await holdfast.forceRelease(handle.name, { reason: 'a test' });
    expect(await aborted(adopted.signal)).toBeInstanceOf(LockLostError);
  });

  test('releasing a group leaves its detached locks held', async () => {
    const holdfast = client();
    const group = await holdfast.acquireAll([named('group/a'), named('group/b')]);
    const handle = group[0].detach();
    await group.release();
    expect(await holdfast.verify(handle.name, handle)).toMatchObject({ current: true });
    expect(await holdfast.get(group[1].name)).toMatchObject({ held: false });
  });

  test('a lock in a session can be neither detached nor kept, and stays held', async () => {
    const session = await client().session();
    const lock = await session.acquire(named('session'));
    expect(() => lock.detach()).toThrow(expect.objectContaining({ code: 'session_bound' }));
    await expect(lock.release({ keepMs: KEEP_MS })).rejects.toMatchObject({ code: 'session_bound' });
    await expect(
      session.using('never', { keepMs: KEEP_MS }, () => expect.unreachable()),
    ).rejects.toMatchObject({ code: 'session_bound' });
    lock.assertHeld();
    await lock.release({ keepMs: 0 });
  });

  test('a kept lock stays held after dispose and close', async () => {
    const [first, second] = [client(), client()];
    const [lock, other] = await first.acquireAll([named('kept'), named('kept/unawaited')]);
    await lock.release({ keepMs: KEEP_MS });
    expect(lock.remainingMs()).toBe(0);
    await lock[Symbol.asyncDispose]();
    const kept = other.release({ keepMs: KEEP_MS });
    const closed = first.close();
    // On a slow machine, close stops waiting for the response.
    await kept.catch((error: unknown) => expect(error).toMatchObject({ code: 'closed' }));
    await closed;
    expect(await leftMsOf(second, lock.name)).toBeGreaterThan(KEEP_MS / 2);
    expect(await second.tryAcquire(other.name)).toBeNull();
  });

  test('using keeps the lock after a success, and releases it after a failure', async () => {
    const holdfast = client();
    const name = named('once');
    const failing = holdfast.using(name, { keepMs: KEEP_MS }, () => Promise.reject(new Error('failed')));
    await expect(failing).rejects.toThrow('failed');
    expect(await holdfast.using(name, { keepMs: KEEP_MS }, () => 'done')).toBe('done');
    expect(await leftMsOf(holdfast, name)).toBeGreaterThan(KEEP_MS / 2);
  });

  test('a group is kept as a whole, and a lost lock is not kept', async () => {
    const holdfast = client();
    const group = await holdfast.acquireAll([named('all/a'), named('all/b')]);
    await holdfast.release(group[0].name, group[0].lockToken);
    await expect(group.release({ keepMs: KEEP_MS })).rejects.toThrow(LockLostError);
    expect(await leftMsOf(holdfast, group[1].name)).toBeGreaterThan(KEEP_MS / 2);
  });
});

describe('invalid arguments', () => {
  test.each([999, -1, 1_500.5, Infinity, Number.NaN, '5000'])(
    'keepMs %j leaves the lock held',
    async (value) => {
      const holdfast = fake.client();
      const options = { keepMs: value as number };
      await using lock = await holdfast.acquire('handover/invalid');
      await expect(lock.release(options)).rejects.toThrow(/keepMs must be/);
      lock.assertHeld();
      await expect(holdfast.using('never', options, () => expect.unreachable())).rejects.toThrow(
        /keepMs must be/,
      );
    },
  );

  const lockToken = 'secret'.repeat(4);
  test.each([
    undefined,
    null,
    {},
    JSON.stringify({ lockToken }),
    { lockToken },
    { lockToken, name: '' },
    { lockToken, name: 'a', ttlMs: '1' },
  ])('the handle %j is rejected without showing a token', async (handle) => {
    const error = await live
      .client()
      .adopt(handle as never)
      .catch((error: unknown) => error);
    expect(error).toMatchObject({ code: 'bad_request', message: expect.not.stringContaining('secret') });
  });
});
