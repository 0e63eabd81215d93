/** What the end of an `await using` block reports. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type Holdfast, LockLostError, lossOf } from '../../src/client/index.ts';
import { FakeService } from '../../src/client/testing/fake-service.ts';

let service: FakeService;
let holdfast: Holdfast;
beforeEach(() => {
  service = new FakeService();
  holdfast = service.client({ timeoutMs: 100 });
});
afterEach(() => service.close());

const errorOf = (block: () => Promise<unknown>): Promise<unknown> => block().catch((error: unknown) => error);

async function sessionWithLock() {
  const session = await holdfast.session();
  const lock = await session.acquire('a');
  return Object.assign(session, { assertHeld: () => lock.assertHeld(), release: () => session.end() });
}

describe.each([
  ['a lock', () => holdfast.acquire('a')],
  ['a group', () => holdfast.acquireAll(['b', 'a'])],
  ['a session', sessionWithLock],
  ['a group in a session', async () => (await holdfast.session()).acquireAll(['b', 'a'])],
])('the block of %s', (_, hold) => {
  test('throws a loss, and says that the block has returned', async () => {
    const error = await errorOf(async () => {
      await using _ = await hold();
      await service.expire('a');
    });
    expect(error).toBeInstanceOf(LockLostError);
    expect(error).toMatchObject({ workReturned: true });
    expect(lossOf(error)).toBe(error);
    expect(await holdfast.get('b')).toMatchObject({ held: false });
  });

  test('throws if a close has released it', async () => {
    const error = await errorOf(async () => {
      await using _ = await hold();
      await holdfast.close({ graceMs: 0 });
    });
    expect(error).toBeInstanceOf(LockLostError);
  });

  test('passes on the loss that assertHeld has thrown', async () => {
    const error = await errorOf(async () => {
      await using held = await hold();
      await service.expire('a');
      held.assertHeld();
    });
    expect(error).toBeInstanceOf(LockLostError);
    expect(error).toMatchObject({ workReturned: false });
  });

  test('reports a loss beside its own error', async () => {
    const failure = new Error('disk full');
    const error = await errorOf(async () => {
      await using _ = await hold();
      await service.expire('a');
      throw failure;
    });
    expect(error).toMatchObject({
      name: 'SuppressedError',
      error: { code: 'lock_lost' },
      suppressed: failure,
    });
    expect(lossOf(error)).toMatchObject({ code: 'lock_lost', workReturned: false, cause: failure });
  });

  test('has a loss without workReturned if its work stops at the signal', async () => {
    let reason: unknown;
    const error = await errorOf(async () => {
      await using held = await hold();
      const { signal } = held;
      await service.expire('a');
      reason = signal.reason;
      signal.throwIfAborted();
    });
    expect(reason).toMatchObject({ code: 'lock_lost', workReturned: false });
    expect(lossOf(error)).toBe(reason);
  });

  test("is quiet after its holder's own release", async () => {
    await using held = await hold();
    await service.expire('a');
    await expect(held.release()).rejects.toThrow(LockLostError);
  });

  test('is quiet if only the release fails', async () => {
    const held = await hold();
    service.startOutage();
    await held[Symbol.asyncDispose]();
    await expect(held.release()).rejects.toMatchObject({ code: 'unavailable' });
  });
});

test('the blocks of a session and its lock throw their loss once', async () => {
  const error = await errorOf(async () => {
    await using session = await holdfast.session();
    await using _ = await session.acquire('a');
    await service.expire('a');
  });
  expect(error).toBeInstanceOf(LockLostError);
});

test.for(['returns', 'throws'])("a session's block passes on the loss of work that %s", async (end) => {
  const error = await errorOf(async () => {
    await using session = await holdfast.session();
    await session.using('a', {}, async ({ signal }) => {
      await service.expire('a');
      if (end === 'throws') signal.throwIfAborted();
    });
  });
  expect(error).toBeInstanceOf(LockLostError);
  expect(error).toMatchObject({ lock: 'a', workReturned: end === 'returns' });
});

test('a group throws a loss although another of its locks was released', async () => {
  const error = await errorOf(async () => {
    await using group = await holdfast.acquireAll(['a', 'b']);
    await group[0].release();
    expect(() => group.assertHeld()).toThrow(/released/);
    await service.expire('b');
  });
  expect(error).toMatchObject({ code: 'lock_lost', lock: 'b' });
});

describe('lossOf', () => {
  const failing = {
    [Symbol.dispose](): void {
      throw new Error('a file could not be closed');
    },
  };

  test('finds a loss below the error of another disposal', async () => {
    const error = await errorOf(async () => {
      using _file = failing;
      await using _ = await holdfast.acquire('a');
      await service.expire('a');
    });
    expect(lossOf(error)).toMatchObject({ lock: 'a', workReturned: false });
  });

  test('does not take the return of nested work for that of the block', async () => {
    const error = await errorOf(async () => {
      await using _ = await holdfast.acquire('a');
      await holdfast.using('b', {}, () => Promise.all([service.expire('a'), service.expire('b')]));
    });
    expect(lossOf(error)).toMatchObject({ lock: 'a', workReturned: false, cause: { lock: 'b' } });
  });

  test('finds none in other errors', async () => {
    const wrapped = await errorOf(async () => {
      using _file = failing;
      await using _ = await holdfast.acquire('a');
      throw new Error('disk full');
    });
    expect(wrapped).toMatchObject({ name: 'SuppressedError' });
    for (const error of [wrapped, new Error('disk full'), 'text', null, undefined])
      expect(lossOf(error)).toBeUndefined();
  });
});

describe('after the program has ended a lock', () => {
  test('with its session, the blocks of a lock and a group are quiet', async () => {
    const session = await holdfast.session();
    await using lock = await session.acquire('a');
    await using _ = await session.acquireAll(['b', 'c']);
    await session.end();
    expect(lock.signal.reason).toMatchObject({ reason: 'session_ended' });
  });

  test.for(['its release', 'a renewal'])(
    'by its token, a block is quiet when %s finds that',
    async (call) => {
      await using lock = await holdfast.acquire('a');
      await using group = await (await holdfast.session()).acquireAll(['b', 'c']);
      for (const { name, lockToken } of [lock, group[0]]) await holdfast.release(name, lockToken);
      if (call === 'a renewal') await expect(lock.renew()).rejects.toMatchObject({ reason: 'not_held' });
      expect(await holdfast.get('a')).toMatchObject({ held: false });
    },
  );

  test.for(['with its session', 'by its token'])('%s, an earlier loss is still thrown', async (how) => {
    const error = await errorOf(async () => {
      const session = await holdfast.session();
      await using lock = await session.acquire('a');
      await holdfast.forceRelease('a', { reason: 'stuck' });
      await errorOf(() => (how === 'by its token' ? holdfast.release('a', lock.lockToken) : session.end()));
    });
    expect(error).toMatchObject({ code: 'lock_lost', reason: 'forced' });
  });
});
