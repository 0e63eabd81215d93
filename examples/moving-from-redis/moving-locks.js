// Holds locks in Redis, with redlock 5, in Holdfast, or in both. docs/guides/moving-from-redis.md explains when and why.
import { setTimeout as sleep } from 'node:timers/promises';
import { LockLostError } from 'holdfast-client';

/** @import { Holdfast, LockGroup } from 'holdfast-client' */
/** @import Redlock, { ExecutionError, Lock as RedisLock } from 'redlock' */
/** @typedef {Pick<LockGroup, 'signal' | 'assertHeld' | 'release'>} Held */
/** @typedef {{ ttlMs: number, waitMs: number }} Times each of the two services gets this wait */

const ROUNDS = ['redis', 'both', 'holdfast'];
const RETRY_MS = 100;
const ONE_TRY = { retryCount: 0 };

export class MovingLocks {
  #keyPrefix;
  #redlock;
  #holdfast;
  /** The length of the prefix that ioredis adds by itself. */
  #addedLength;

  /**
   * @param {object} settings
   * @param {string | undefined} settings.round `redis`, `both` or `holdfast`
   * @param {string} settings.keyPrefix all that Redis stores before a name, including the `keyPrefix` of ioredis
   * @param {Redlock} [settings.redlock] not needed in the round `holdfast`
   * @param {Holdfast} [settings.holdfast] not needed in the round `redis`
   */
  constructor({ round = '', keyPrefix, redlock, holdfast }) {
    if (!ROUNDS.includes(round)) throw new TypeError(`round must be one of ${ROUNDS}, not "${round}"`);
    if (typeof keyPrefix !== 'string') throw new TypeError("keyPrefix must be a string, or '' for none");
    if (round !== 'holdfast' && !redlock) throw new TypeError(`the round "${round}" needs redlock`);
    if (round !== 'redis' && !holdfast) throw new TypeError(`the round "${round}" needs holdfast`);
    const added = Array.from(redlock?.clients ?? [], (client) => String(client.options.keyPrefix ?? ''));
    if (added.some((one) => one !== added[0] || !keyPrefix.startsWith(one)))
      throw new TypeError(`keyPrefix "${keyPrefix}" must begin with that of ioredis: "${added}"`);
    this.#keyPrefix = keyPrefix;
    this.#addedLength = added[0]?.length;
    this.#redlock = round === 'holdfast' ? undefined : redlock;
    this.#holdfast = round === 'redis' ? undefined : holdfast;
  }

  /**
   * Calls `work` with a signal that aborts when any of the locks is lost. The call then rejects with a
   * `LockLostError`, which has `workReturned` and `value` if the work has returned all the same.
   *
   * @template T
   * @param {string[]} names all locks that the work needs, without the prefix
   * @param {Times} times
   * @param {(signal: AbortSignal, locks: LockGroup | undefined) => Promise<T>} work gets Holdfast's locks, if any
   * @returns {Promise<T>}
   */
  async using(names, times, work) {
    const keys = [...new Set(names)].map((name) => this.#keyPrefix + name);
    /** @type {Held[]} */
    const held = [];
    const anyLoss = () => AbortSignal.any(held.map(({ signal }) => signal));
    let value;
    try {
      if (this.#redlock) {
        const resources = keys.map((key) => key.slice(this.#addedLength));
        held.push(
          keepExtending(await waitInRedis(this.#redlock, resources, times), keys.join(), times.ttlMs),
        );
      }
      const locks = await this.#holdfast?.acquireAll(keys, { ...times, signal: anyLoss() });
      if (locks) held.push(locks);
      for (const one of held) one.assertHeld();
      value = await work(anyLoss(), locks);
    } catch (failure) {
      const loss = await release(held);
      if (loss) throw new LockLostError(loss.lock, loss.reason, { cause: failure });
      // It was a nested call's work that returned, not this one.
      if (failure instanceof LockLostError && failure.workReturned)
        throw new LockLostError(failure.lock, failure.reason, { cause: failure });
      throw failure;
    }
    const loss = await release(held);
    if (loss) throw new LockLostError(loss.lock, loss.reason, { cause: loss.cause, value });
    return value;
  }
}

/**
 * Returns the loss, if there was one. A release that fails for another reason only delays the next holder.
 *
 * @param {Held[]} held
 * @returns {Promise<LockLostError | undefined>}
 */
async function release(held) {
  let loss;
  for (const one of held.toReversed()) {
    try {
      await one.release();
    } catch (error) {
      if (error instanceof LockLostError) loss = error;
      else console.warn(`Could not release a lock: ${error}`);
    }
  }
  return loss;
}

/**
 * redlock's own retries count the TTL from the first try, so a long wait would return an expired lock.
 *
 * @param {Redlock} redlock
 * @param {string[]} resources
 * @param {Times} times
 * @returns {Promise<RedisLock>}
 */
async function waitInRedis(redlock, resources, { ttlMs, waitMs }) {
  const giveUpAt = performance.now() + waitMs;
  for (;;) {
    try {
      return await redlock.acquire(resources, ttlMs, ONE_TRY);
    } catch (error) {
      if (performance.now() >= giveUpAt) throw error;
      await sleep(RETRY_MS * (0.5 + Math.random()));
    }
  }
}

/**
 * Unlike `redlock.using`, this also signals the loss if Redis doesn't respond at all.
 *
 * @param {RedisLock} lock
 * @param {string} name for the error
 * @param {number} ttlMs
 * @returns {Held}
 */
function keepExtending(lock, name, ttlMs) {
  const { redlock } = lock;
  // A copy, because redlock zeroes it in a lock that it has replaced.
  let { expiration } = lock;
  const lost = new AbortController();
  const released = new AbortController();
  /** @param {unknown} [cause] */
  const lose = (cause) =>
    lost.abort(
      new LockLostError(name, 'expired', { cause: new Error('The lock in Redis was lost', { cause }) }),
    );
  // The timer is late if the work has blocked the event loop.
  const checkClock = () => Date.now() >= expiration && lose();

  async function extend() {
    for (;;) {
      const deadline = setTimeout(lose, expiration - Date.now());
      try {
        await sleep(ttlMs / 3, undefined, { signal: released.signal });
        lock = await redlock.extend(lock, ttlMs, ONE_TRY);
        expiration = lock.expiration;
      } finally {
        clearTimeout(deadline);
      }
    }
  }
  extend().catch((error) => released.signal.aborted || lose(error));

  return {
    signal: lost.signal,
    assertHeld() {
      checkClock();
      lost.signal.throwIfAborted();
    },
    async release() {
      checkClock();
      released.abort();
      await redlock.release(lock, ONE_TRY).catch(async (error) => {
        if (await isRejectedByRedis(error)) lose(error);
        else if (!lost.signal.aborted) throw error;
      });
      lost.signal.throwIfAborted();
    },
  };
}

/**
 * Whether Redis has responded that the lock is not ours, as after a failover since the last extension.
 *
 * @param {ExecutionError} error
 * @returns {Promise<boolean>}
 */
async function isRejectedByRedis({ attempts }) {
  const votes = [...((await attempts?.[0])?.votesAgainst.values() ?? [])];
  return votes.length > 0 && votes.every(({ name }) => name === 'ResourceLockedError');
}
