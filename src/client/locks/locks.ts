/** The methods that acquire locks. Clients and sessions both have them. */
import { type AcquireDefaults, Acquiring } from './acquiring.ts';
import { acquireEmptyHanded, acquireInOrder, HOST } from '../contention/all-or-none.ts';
import { badRequest, LockHeldError } from '../errors.ts';
import { elect, type Leadership } from './election.ts';
import { groupOf, type LockGroup } from './group.ts';
import type { HeldLock } from './held-lock.ts';
import type { Keeper } from './keeper.ts';
import type { Lock } from './lock.ts';
import { type AcquireOptions, FIRING, GROUP_TRACE, OPTION_NAMES, STANDBY } from '../acquire-options.ts';
import { checkAcquireOptions, durationOf, wrong } from '../options.ts';
import { type Subject, type Telemetry, telemetryOf, type Tracer } from './telemetry.ts';
import type { Params } from '../transport/call.ts';
import { checkWork, using, type UsingOptions, type Work } from './using.ts';

/** @internal */
export interface LockDefaults extends AcquireDefaults {
  readonly tracer: Tracer | undefined;
}

/** With the options that only the client itself sets. */
interface MarkedOptions extends AcquireOptions {
  readonly [FIRING]?: Params;
  readonly [STANDBY]?: true;
  readonly [GROUP_TRACE]?: string;
}

const NO_OPTIONS: AcquireOptions = {};

/** Acquires permits of a semaphore. The methods match those for a lock, without the name argument. */
export interface Semaphore {
  readonly name: string;
  readonly limit: number;
  acquire(options?: AcquireOptions): Promise<Lock>;
  tryAcquire(options?: AcquireOptions): Promise<Lock | null>;
  using<T>(options: UsingOptions, work: Work<T>): Promise<T>;
}

export class Locks {
  readonly #keeper: Keeper;
  readonly #defaults: LockDefaults;

  /** @internal */
  constructor(keeper: Keeper, defaults: LockDefaults) {
    this.#keeper = keeper;
    this.#defaults = defaults;
    Object.defineProperty(this, HOST, { value: keeper.host });
  }

  /**
   * Acquires the lock, or waits for it if `waitMs` is set. Rejects with `LockHeldError`
   * if the lock is held, `WaitTimeoutError` if it did not become free in time, and
   * `UnavailableError` if no server responded in time. After a rejected call nothing
   * stays held.
   */
  acquire(name: string, options: AcquireOptions = NO_OPTIONS): Promise<Lock> {
    const telemetry = telemetryOf(this.#keeper, this.#defaults.tracer);
    return telemetry ? this.#report(telemetry, name, options) : this.#acquire(name, options);
  }

  #report(telemetry: Telemetry, name: string, options?: MarkedOptions): Promise<Lock> {
    const acquire = (traceparent: string) => this.#acquire(name, options!, traceparent);
    const ofGroup = options?.[GROUP_TRACE];
    return ofGroup === undefined ? telemetry.acquire(subjectOf(name, options), acquire) : acquire(ofGroup);
  }

  #acquire(name: string, options: AcquireOptions, traceparent?: string): Promise<Lock> {
    return new Promise((resolve) =>
      new Acquiring(this.#keeper, this.#defaults, name, options).start(resolve, traceparent),
    );
  }

  /** Like `acquire`, but returns null instead of throwing `LockHeldError` or `WaitTimeoutError`. */
  async tryAcquire(name: string, options: AcquireOptions = NO_OPTIONS): Promise<Lock | null> {
    try {
      return await this.acquire(name, options);
    } catch (error) {
      if (error instanceof LockHeldError) return null;
      throw error;
    }
  }

  /**
   * Acquires the lock, calls `work` with it, releases it, and returns the result of
   * `work`. If the lock was lost meanwhile, the call rejects with a `LockLostError`
   * after `work` has ended, which has the `value` if `work` has returned. So `work`
   * should listen to `lock.signal`.
   */
  async using<T>(name: string, options: UsingOptions, work: Work<T>): Promise<T> {
    checkWork('the third argument of using', work);
    const source = {
      keeper: this.#keeper,
      isSession: this.#defaults.session !== undefined,
      acquire: (given: AcquireOptions) => this.acquire(name, given),
    };
    const run = (given: Work<T>) => using(source, name, options, given);
    const telemetry = telemetryOf(this.#keeper, this.#defaults.tracer);
    return telemetry ? telemetry.work(subjectOf(name, options), work, run) : run(work);
  }

  /**
   * Acquires all these locks or none. Callers whose groups overlap can't
   * deadlock, and one of them succeeds. `waitMs` is the
   * limit for all of them together. The result is in the order of `names`.
   *
   * Under a rate limit or overload, a group slows down to leave capacity for other calls. It goes on while it
   * makes progress, even beyond its wait: 1,500 locks at 50 requests per second take 30 s.
   */
  async acquireAll(names: readonly string[], options: AcquireOptions = {}): Promise<LockGroup> {
    if (!Array.isArray(names)) throw wrong('the names of acquireAll', 'an array', names);
    checkAcquireOptions(options);
    if (new Set(names).size < names.length) throw badRequest('a lock was named twice');
    const waitMs = durationOf('waitMs', options.waitMs, 0);
    // The group copies its options, which would drop inherited ones.
    const copy: AcquireOptions = Object.fromEntries(OPTION_NAMES.map((name) => [name, options[name]]));
    const run = (traceparent?: string) =>
      (waitMs > 0 ? acquireInOrder : acquireEmptyHanded)({
        host: this.#keeper.host,
        timeoutMs: this.#keeper.timeoutMs,
        names,
        waitMs,
        options:
          traceparent === undefined ? copy : ({ ...copy, [GROUP_TRACE]: traceparent } as MarkedOptions),
        acquire: (name, given) => this.acquire(name, given),
        check: (lock) => (lock as HeldLock).claim.throwIfOver(),
      });
    const telemetry = telemetryOf(this.#keeper, this.#defaults.tracer);
    return groupOf(
      await (telemetry?.acquire({ kind: 'group', names, signal: options.signal }, run) ?? run()),
    );
  }

  /**
   * A lock with `limit` permits (1–10,000): each holder takes one, or as many as its `permits` option says.
   * All clients must use the same limit.
   */
  semaphore(name: string, limit: number): Semaphore {
    const permit = (options: AcquireOptions = {}): AcquireOptions =>
      extended(options, { mode: 'semaphore', limit });
    return {
      name,
      limit,
      acquire: (options) => this.acquire(name, permit(options)),
      tryAcquire: (options) => this.tryAcquire(name, permit(options)),
      using: (options, work) => this.using(name, permit(options), work),
    };
  }

  /**
   * Takes part in an election: the holder of the lock is the leader. Waits forever unless `waitMs` is
   * set. With `await` you get one leadership, which is a lock:
   *
   *     const leadership = await holdfast.elect('scheduler');
   *
   * With iteration it campaigns: whenever the body of the loop has finished, it releases the lock and takes
   * part again. The loop rejects with the reason of `options.signal` when that aborts, and with `closed`
   * when the client is closed:
   *
   *     for await (const { ended } of holdfast.elect('scheduler', { signal })) await lead(ended);
   */
  elect(name: string, options: AcquireOptions = {}): Promise<Leadership> & AsyncIterable<Leadership> {
    const waiting = { waitMs: options?.waitMs ?? Infinity, [STANDBY]: true };
    const stand = () => this.acquire(name, extended(options, waiting));
    return elect(stand, options?.signal);
  }
}

/** The options are not checked yet. */
function subjectOf(name: string, options?: MarkedOptions): Subject {
  const firing = options?.[FIRING]?.firing;
  const kind = firing ? 'firing' : options?.[STANDBY] ? 'leadership' : 'lock';
  return { kind, names: [name], firing, signal: options?.signal };
}

/** Returns a non-object unchanged, so that `acquire` rejects it. */
function extended(options: AcquireOptions, more: AcquireOptions): AcquireOptions {
  return typeof options === 'object' ? { ...options, ...more } : options;
}
