/** Behaviour that programs can rely on with both the package redlock on Redis and holdfast/redlock. */
import { describe, expect, test } from 'vitest';
import type * as Wrapper from '../../../src/client/redlock/redlock.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';

export interface Subject {
  readonly module: Pick<typeof Wrapper, 'Lock' | 'ExecutionError' | 'ResourceLockedError'>;
  /** An instance with a connection of its own. */
  create(settings?: object): Wrapper.default;
  /** Ends the lock without notifying its holder. */
  takeAway(resource: string): Promise<unknown>;
}

const LONG_MS = 600_000;
const ONCE = { retryCount: 0 };
const FOREVER = { retryCount: -1, retryDelay: 20, retryJitter: 10 };
const WAIT = { timeout: 30_000, interval: 200 };

export function describeScenarios(label: string, subject: Subject): void {
  const isFree = async (resource: string): Promise<boolean> => {
    const lock = await subject
      .create(ONCE)
      .acquire([resource], LONG_MS)
      .catch(() => undefined);
    await lock?.release();
    return lock !== undefined;
  };
  describe.concurrent(label, () => {
    waiting(subject, isFree);
    holding(subject, isFree);
    using(subject, isFree);
    settings(subject);
  });
}

type IsFree = (resource: string) => Promise<boolean>;

function waiting({ create, module }: Subject, isFree: IsFree): void {
  test('a rejection says that the resource is locked, and leaves nothing held', async () => {
    const redlock = create(ONCE);
    const emitted: unknown[] = [];
    redlock.on('error', (error) => emitted.push(error));
    await redlock.acquire(['taken'], LONG_MS);
    const error = await redlock.acquire(['free', 'taken'], LONG_MS).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(module.ExecutionError);
    const [{ votesAgainst }] = await Promise.all((error as Wrapper.ExecutionError).attempts);
    expect([...votesAgainst.values()]).toEqual([expect.any(module.ResourceLockedError)]);
    expect(emitted[0]).toBeInstanceOf(module.ResourceLockedError);
    expect(await isFree('free')).toBe(true);
  });

  test.each(['a', 'b'])('a wait for two resources holds neither while %s is taken', async (taken) => {
    const names = ['a', 'b'].map((name) => `wait-${taken}-${name}`);
    const [busy, free] = taken === 'a' ? names : names.toReversed();
    const redlock = create(FOREVER);
    const first = await redlock.acquire([busy], LONG_MS);
    const both = create(FOREVER).acquire(names, LONG_MS);
    await pause(200);
    const second = await redlock.acquire([free], LONG_MS);
    await first.release();
    await pause(200);
    // The waiter has now found the other resource locked, and must have released this one.
    await (await redlock.acquire([busy], LONG_MS)).release();
    await second.release();
    expect((await both).resources).toEqual(names);
    expect([await isFree(busy), await isFree(free)]).toEqual([false, false]);
  });

  test('of callers that want the same resources exactly one gets them', async () => {
    const orders = [
      ['x', 'y', 'z'],
      ['z', 'y', 'x'],
      ['y', 'x', 'z'],
    ];
    const results = await Promise.allSettled(orders.map((names) => create(ONCE).acquire(names, LONG_MS)));
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
  });

  test('callers whose resources overlap in a ring all get their turns', async () => {
    const using = new Set<string>();
    const dine = async (seat: number): Promise<void> => {
      const forks = [`fork-${seat}`, `fork-${(seat + 1) % 4}`];
      const redlock = create(FOREVER);
      for (let i = 0; i < 3; i++) {
        await redlock.using(forks, LONG_MS, async () => {
          expect(forks.filter((fork) => using.has(fork))).toEqual([]);
          for (const fork of forks) using.add(fork);
          await pause(5);
          for (const fork of forks) using.delete(fork);
        });
      }
    };
    await Promise.all([0, 1, 2, 3].map(dine));
  });
}

function holding({ create, module }: Subject, isFree: IsFree): void {
  test('quit() leaves locks held', async () => {
    const redlock = create();
    await redlock.acquire(['quit-1', 'quit-2'], LONG_MS);
    await redlock.quit();
    expect([await isFree('quit-1'), await isFree('quit-2')]).toEqual([false, false]);
  });

  test('another program can extend and release the lock with its value, and only with that value', async () => {
    const { resources, value, expiration } = await create().acquire(['value-2', 'value-1'], LONG_MS);
    const other = create(ONCE);
    const stranger = await other.acquire(['value-3', 'value-4'], LONG_MS);
    const forged = new module.Lock(other, resources, stranger.value, [], expiration);
    await expect(forged.extend(LONG_MS)).rejects.toBeInstanceOf(module.ExecutionError);
    await expect(forged.release()).rejects.toBeInstanceOf(module.ExecutionError);
    const rebuilt = new module.Lock(other, resources.toReversed(), value, [], expiration);
    const extended = await rebuilt.extend(2 * LONG_MS);
    expect([extended.value, rebuilt.expiration]).toEqual([value, 0]);
    expect(extended.expiration).toBeGreaterThan(expiration);
    await extended.release();
    expect([await isFree('value-1'), await isFree('value-2')]).toEqual([true, true]);
  });

  test('a second release fails', async () => {
    const lock = await create(ONCE).acquire(['twice'], LONG_MS);
    await lock.release();
    expect(lock.expiration).toBe(0);
    await expect(lock.release()).rejects.toBeInstanceOf(module.ExecutionError);
  });

  test('locks end with their duration, however short, unless they are extended', async () => {
    const redlock = create(ONCE);
    const extended = await (await redlock.acquire(['long-1', 'long-2'], 3_000)).extend(LONG_MS);
    const locks = [await redlock.acquire(['end-1'], 300), await redlock.acquire(['end-2', 'end-3'], 3_000)];
    for (const name of ['end-1', 'end-2', 'end-3']) await until(() => isFree(name), WAIT);
    expect(await isFree('long-2')).toBe(false);
    await extended.release();
    for (const lock of locks) {
      await expect(lock.extend(1_000)).rejects.toThrow('Cannot extend an already-expired lock.');
      await expect(lock.release()).rejects.toBeInstanceOf(module.ExecutionError);
    }
  });

  test('a duration must be an integer, and an empty list of resources is a valid lock', async () => {
    const redlock = create(ONCE);
    for (const duration of [1_500.5, '5000' as unknown as number]) {
      await expect(redlock.acquire(['integer'], duration)).rejects.toThrow(/integer/);
    }
    await expect(redlock.acquire(['integer'], 0)).rejects.toBeInstanceOf(module.ExecutionError);
    await (await redlock.acquire([], LONG_MS)).release();
  });
}

function using({ create, module, takeAway }: Subject, isFree: IsFree): void {
  test('using holds for as long as its routine takes, and releases after an error', async () => {
    const work = create().using(['using'], 3_000, { automaticExtensionThreshold: 2_000 }, async (signal) => {
      await pause(3_200);
      expect([await isFree('using'), signal.aborted, signal.error]).toEqual([false, false, undefined]);
      throw new Error('the routine failed');
    });
    await expect(work).rejects.toThrow('the routine failed');
    expect(await isFree('using')).toBe(true);
  });

  test('using notifies its routine of a loss, and then rejects', async () => {
    let error: unknown;
    const work = create(ONCE).using(['lost'], 2_000, async (signal) => {
      await takeAway('lost');
      await until(() => signal.aborted, WAIT);
      ({ error } = signal);
    });
    await expect(work).rejects.toBeInstanceOf(module.ExecutionError);
    expect(error).toBeInstanceOf(Error);
  });

  test('using needs a duration beyond the threshold', async () => {
    await expect(create().using(['short'], 599, async () => {})).rejects.toThrow(
      /automaticExtensionThreshold/,
    );
  });
}

function settings({ create, module }: Subject): void {
  test('a constructor setting that is not a number keeps the default', () => {
    const given = { retryCount: undefined, retryDelay: '50', retryJitter: null, driftFactor: 0, other: 1 };
    expect(create(given).settings).toEqual({
      driftFactor: 0,
      retryCount: 10,
      retryDelay: 200,
      retryJitter: 100,
      automaticExtensionThreshold: 500,
    });
  });

  test.each([undefined, -2, Number.NaN])(
    'in a call a retryCount of %s means no retry',
    async (retryCount) => {
      const redlock = create(FOREVER);
      await redlock.acquire([`count-${retryCount}`], LONG_MS);
      const again = redlock.acquire([`count-${retryCount}`], LONG_MS, { retryCount } as object);
      await expect(again).rejects.toBeInstanceOf(module.ExecutionError);
    },
  );

  test.each([-1, Infinity])('a retryCount of %d waits even without a retryDelay', async (retryCount) => {
    const redlock = create({ retryCount, retryDelay: 0, retryJitter: 0 });
    const first = await redlock.acquire([`delay-${retryCount}`], LONG_MS);
    const release = pause(200).then(() => first.release());
    await Promise.all([redlock.acquire([`delay-${retryCount}`], LONG_MS), release]);
  });

  test('driftFactor makes the expiration earlier', async () => {
    const { expiration } = await create({ driftFactor: 0.5 }).acquire(['drift'], LONG_MS);
    expect(expiration - Date.now()).toBeLessThan(LONG_MS / 2);
    expect(expiration - Date.now()).toBeGreaterThan(LONG_MS / 4);
  });
}
