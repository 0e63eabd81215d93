// Holds locks in Redis, with redlock 5, and in Holdfast. docs/guides/moving-from-redis.md explains when and why.
import { setTimeout as sleep } from 'node:timers/promises';

/** @import { Holdfast, LockGroup } from 'holdfast-client' */
/** @import Redlock, { Lock as RedisLock } from 'redlock' */

const RETRY_MS = 100;
const ONE_TRY = { retryCount: 0 };

/**
 * Calls `work` with a signal that aborts when any of the locks is lost. The call then rejects.
 *
 * @template T
 * @param {Redlock} redlock
 * @param {Holdfast} holdfast
 * @param {string[]} names all locks that the work needs
 * @param {{ ttlMs: number, waitMs: number }} times each of the two services gets this wait
 * @param {(signal: AbortSignal, locks: LockGroup) => Promise<T>} work
 * @returns {Promise<T>}
 */
export async function usingBoth(redlock, holdfast, names, { ttlMs, waitMs }, work) {
  const redis = keepExtending(redlock, await waitInRedis(redlock, names, ttlMs, waitMs), ttlMs);
  try {
    const locks = await holdfast.acquireAll(names, { ttlMs, waitMs, signal: redis.signal });
    try {
      redis.assertHeld();
      const result = await work(AbortSignal.any([redis.signal, locks.signal]), locks);
      redis.assertHeld();
      locks.assertHeld();
      return result;
    } finally {
      await locks[Symbol.asyncDispose]();
    }
  } finally {
    await redis.release();
  }
}

/**
 * redlock's own retries count the TTL from the first try, so a long wait would return an expired lock.
 *
 * @param {Redlock} redlock
 * @param {string[]} names
 * @param {number} ttlMs
 * @param {number} waitMs
 * @returns {Promise<RedisLock>}
 */
async function waitInRedis(redlock, names, ttlMs, waitMs) {
  const giveUpAt = performance.now() + waitMs;
  for (;;) {
    try {
      return await redlock.acquire(names, ttlMs, ONE_TRY);
    } catch (error) {
      if (performance.now() >= giveUpAt) throw error;
      await sleep(RETRY_MS * (0.5 + Math.random()));
    }
  }
}

/**
 * Unlike `redlock.using`, this also signals the loss if Redis doesn't respond at all.
 *
 * @param {Redlock} redlock
 * @param {RedisLock} lock
 * @param {number} ttlMs
 * @returns {{ signal: AbortSignal, assertHeld(): void, release(): Promise<void> }}
 */
function keepExtending(redlock, lock, ttlMs) {
  const lost = new AbortController();
  const released = new AbortController();
  /** @param {unknown} [cause] */
  const lose = (cause) => lost.abort(new Error('The lock in Redis was lost', { cause }));

  async function extend() {
    for (;;) {
      const deadline = setTimeout(lose, lock.expiration - Date.now());
      try {
        await sleep(ttlMs / 3, undefined, { signal: released.signal });
        lock = await redlock.extend(lock, ttlMs, ONE_TRY);
      } finally {
        clearTimeout(deadline);
      }
    }
  }
  extend().catch((error) => released.signal.aborted || lose(error));

  return {
    signal: lost.signal,
    assertHeld() {
      // The timer is late if the work has blocked the event loop.
      if (Date.now() >= lock.expiration) lose();
      lost.signal.throwIfAborted();
    },
    async release() {
      released.abort();
      await redlock
        .release(lock, ONE_TRY)
        .catch((error) => console.warn(`Could not release the lock in Redis: ${error}`));
    },
  };
}
