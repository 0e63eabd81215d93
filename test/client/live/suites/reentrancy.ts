/** Nested calls of `using` with `reentrant`. */
import { describe, expect, test } from 'vitest';
import { type Lock, LockHeldError, LockLostError, type UsingOptions } from '../../../../src/client/index.ts';
import { pause } from '../../../../harness/servers/holdfast.ts';
import { aborted, useServices } from '../server.ts';

const reentrant = { reentrant: true };

/** A promise, and the function that resolves it. */
function gate(): [opened: Promise<void>, open: () => void] {
  let open!: () => void;
  return [new Promise((resolve) => (open = resolve)), open];
}

describe.concurrent.each(useServices())('re-entrancy with %s', (_, service) => {
  test('nested calls share the lock, also across timers and other locks', async () => {
    const holdfast = service.client();
    await holdfast.using('nested', reentrant, async (outer) => {
      await pause(1);
      const inner = await holdfast.using('nested/other', reentrant, () =>
        holdfast.using('nested', reentrant, (lock) => lock),
      );
      expect(inner).toBe(outer);
      await expect(
        holdfast.using('nested', reentrant, () => Promise.reject(new Error('inner'))),
      ).rejects.toThrow('inner');
      expect(await holdfast.verify('nested', outer)).toMatchObject({ current: true });
    });
    expect(await holdfast.get('nested')).toMatchObject({ held: false });
  });

  test('a nested call can neither downgrade nor detach the lock of the outer call', async () => {
    const holdfast = service.client();
    await holdfast.using('kept-whole', reentrant, async (outer) => {
      for (const giveUp of [(lock: Lock) => lock.downgrade(), (lock: Lock) => lock.detach()]) {
        const nested = holdfast.using<unknown>('kept-whole', reentrant, giveUp);
        await expect(nested).rejects.toMatchObject({ code: 'mode_conflict' });
      }
      expect(await holdfast.get('kept-whole')).toMatchObject({ mode: 'exclusive' });
      await outer.downgrade();
      expect(await holdfast.get('kept-whole')).toMatchObject({ mode: 'shared' });
    });
  });

  test('is not shared with other contexts, other clients or calls without the option', async () => {
    const holdfast = service.client();
    const [entered, enter] = gate();
    const [finished, finish] = gate();
    const outer = holdfast.using('own', reentrant, async () => {
      enter();
      await expect(holdfast.using('own', {}, () => {})).rejects.toThrow(LockHeldError);
      await expect(service.client().using('own', reentrant, () => {})).rejects.toThrow(LockHeldError);
      await finished;
    });
    await entered;
    await expect(holdfast.using('own', reentrant, () => {})).rejects.toThrow(LockHeldError);
    finish();
    await outer;
  });

  test('a task that starts after the outer call has ended acquires the lock again', async () => {
    const holdfast = service.client();
    const [ended, end] = gate();
    let later!: Promise<Lock>;
    const outer = await holdfast.using('later', reentrant, (lock) => {
      later = ended.then(() => holdfast.using('later', reentrant, (again) => again));
      return lock;
    });
    end();
    expect((await later).fencingToken).toBeGreaterThan(outer.fencingToken);
  });

  test('an inner call that outlives the outer one keeps the lock until it ends', async () => {
    const holdfast = service.client();
    const [finished, finish] = gate();
    let inner!: Promise<void>;
    await holdfast.using('outlived', reentrant, () => {
      inner = holdfast.using('outlived', reentrant, () => finished);
    });
    expect(await holdfast.get('outlived')).toMatchObject({ held: true });
    finish();
    await inner;
    expect(await holdfast.get('outlived')).toMatchObject({ held: false });
  });

  test('an inner call does not run under a lost lock', async () => {
    const holdfast = service.client();
    let hasRun = false;
    const outer = holdfast.using('gone', reentrant, async ({ signal }) => {
      await holdfast.forceRelease('gone', { reason: 'a test' });
      await aborted(signal);
      await holdfast.using('gone', reentrant, () => (hasRun = true));
    });
    await expect(outer).rejects.toThrow(LockLostError);
    expect(hasRun).toBe(false);
  });

  test("an inner call's keepMs applies when the outer call ends", async () => {
    const holdfast = service.client();
    await holdfast.using('inner-keep', reentrant, async (lock) => {
      await holdfast.using('inner-keep', { ...reentrant, keepMs: 600_000 }, () => {});
      lock.assertHeld();
    });
    expect((await holdfast.get('inner-keep')).holders[0].expiresInMs).toBeGreaterThan(300_000);
  });

  const semaphore = { mode: 'semaphore', limit: 1 } as const;
  test.each<[UsingOptions, UsingOptions, string]>([
    [{}, { mode: 'shared' }, 'shares'],
    [{ mode: 'shared' }, { mode: 'shared' }, 'shares'],
    [semaphore, semaphore, 'shares'],
    [{ mode: 'shared' }, {}, 'mode_conflict'],
    [semaphore, {}, 'mode_conflict'],
    [{}, semaphore, 'mode_conflict'],
    [semaphore, { ...semaphore, limit: 2 }, 'mode_conflict'],
    [{}, { mode: 'wrong' as never }, 'bad_request'],
    [{}, { reentrant: 'yes' as never }, 'bad_request'],
  ])('%j around %j: %s', async (outer, inner, result) => {
    const holdfast = service.client();
    const name = `modes/${JSON.stringify([outer, inner])}`;
    const nested = holdfast.using(name, { ...reentrant, ...outer }, () =>
      holdfast.using(name, { ...reentrant, ...inner }, () => 'shares'),
    );
    expect(await nested.catch(({ code }: { code: string }) => code)).toBe(result);
  });
});
