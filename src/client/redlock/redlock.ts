/**
 * `import Redlock from 'holdfast/redlock'`: the API of the npm package `redlock`
 * (version 5) for programs that were written for it, on a Holdfast service.
 *
 * @module holdfast/redlock
 */
import { EventEmitter } from 'node:events';
import { brand } from '../brand.ts';
import { inspect } from 'node:util';
import { deadlineOf } from '../locks/deadline.ts';
import { allSettled, groupOf } from '../locks/group.ts';
import type { HeldLock } from '../locks/held-lock.ts';
import { type Holdfast, type LockGroup, LockHeldError, UnavailableError } from '../index.ts';
import { TIMEOUT_MS, TTL_MS_MIN } from '../limits.ts';
import { acquireEmptyHanded, HOST } from '../contention/all-or-none.ts';
import { systemHost } from '../host.ts';
import { type Settings, settingsOf, waitMsOf } from './settings.ts';

export type { Settings };

/** The outcome of an operation in redlock's terms, with one client and one vote. */
export interface ExecutionStats {
  readonly membershipSize: number;
  readonly quorumSize: number;
  readonly votesFor: Set<Holdfast>;
  readonly votesAgainst: Map<Holdfast, Error>;
}

export interface ExecutionResult {
  readonly attempts: readonly Promise<ExecutionStats>[];
}

/** `error` is why the lock was lost, once the signal has aborted. */
export type RedlockAbortSignal = AbortSignal & { readonly error?: Error };

/** The second argument is not in redlock: it has the fencing tokens. */
export type Routine<T> = (signal: RedlockAbortSignal, locks: LockGroup) => Promise<T>;

const EXTENSION_MARGIN_MS = 100;
/** Redlock adds this to the drift, for the precision of Redis. */
const DRIFT_MS = 2;
/** Separates the lock tokens in a value. The client's tokens never contain this character. */
const SEPARATOR = '.';

/**
 * Another client holds one of the resources. This error is emitted, and appears in
 * `ExecutionError.attempts`.
 */
export class ResourceLockedError extends Error {
  override name = 'ResourceLockedError';
}

/** An operation failed; `cause` and `attempts` say why. */
export class ExecutionError extends Error {
  override name = 'ExecutionError';
  readonly attempts: readonly Promise<ExecutionStats>[];

  constructor(message: string, attempts: readonly Promise<ExecutionStats>[], options?: ErrorOptions) {
    super(message, options);
    this.attempts = attempts;
  }
}

brand(ResourceLockedError, 'ResourceLockedError');
brand(ExecutionError, 'ExecutionError');

export class Lock {
  readonly redlock: Redlock;
  readonly resources: string[];
  readonly attempts: readonly Promise<ExecutionStats>[];
  /** A wall-clock time; 0 once the lock was released or extended. */
  expiration: number;
  readonly #value: string;
  readonly #locks: LockGroup;

  /**
   * A program that got `value` and `resources` from another one can build the lock, to extend or
   * release it.
   */
  constructor(
    redlock: Redlock,
    resources: string[],
    value: string,
    attempts: readonly Promise<ExecutionStats>[],
    expiration: number,
    locks: LockGroup = groupOf([]),
  ) {
    this.redlock = redlock;
    this.resources = resources;
    this.attempts = attempts;
    this.expiration = expiration;
    this.#value = value;
    this.#locks = locks;
  }

  /** The secret that extends and releases the lock. A getter, so that logging the lock does not show it. */
  get value(): string {
    return this.#value;
  }

  /**
   * Not in redlock: the locks themselves, with their fencing tokens. Empty in a lock that was built
   * from a value.
   */
  get locks(): LockGroup {
    return this.#locks;
  }

  /** Not in redlock: marks the lock as released, or as replaced by an extended one. */
  invalidate(): void {
    this.expiration = 0;
  }

  release(): Promise<ExecutionResult> {
    return this.redlock.release(this);
  }

  /** The returned lock replaces this one. */
  extend(duration: number): Promise<Lock> {
    return this.redlock.extend(this, duration);
  }
}

export default class Redlock extends EventEmitter {
  readonly clients: Set<Holdfast>;
  readonly settings: Settings;
  readonly #holdfast: Holdfast;
  readonly #keyPrefix: string;

  /**
   * Accepts one client, alone or in a list, because the service needs no quorum of clients.
   *
   * `keyPrefix` takes the place of ioredis's option: a lock's name is that prefix and then its resource.
   */
  constructor(
    holdfast: Holdfast | Iterable<Holdfast>,
    settings: Partial<Settings> & { readonly keyPrefix?: string | undefined } = {},
  ) {
    super();
    this.clients = new Set(
      Symbol.iterator in Object(holdfast) ? (holdfast as Holdfast[]) : [holdfast as Holdfast],
    );
    [this.#holdfast] = this.clients;
    if (this.clients.size !== 1 || typeof this.#holdfast?.acquireAll !== 'function') {
      throw new TypeError('Redlock needs exactly one client of holdfast/client, instead of Redis clients');
    }
    const { keyPrefix = '' } = settings;
    if (typeof keyPrefix !== 'string')
      throw new TypeError(`keyPrefix must be a string, not ${inspect(keyPrefix)}`);
    this.#keyPrefix = keyPrefix;
    this.settings = settingsOf(settings);
    // Without a listener, Node would throw each emitted error.
    this.on('error', () => {});
  }

  /** Closes the client. Locks stay held until their durations end, and those of `using` until their routines do. */
  quit(): Promise<void> {
    return this.#holdfast.close({ graceMs: 0 });
  }

  /** Acquires all resources or none, for `duration`: at most 86,400,000 ms. */
  async acquire(resources: string[], duration: number, settings?: Partial<Settings>): Promise<Lock> {
    checkDuration(duration);
    const [locks, { attempts }] = await this.#acquire(resources, duration, settings, 0);
    const tokens = new Map(namesOf(resources, this.#keyPrefix).map((name, i) => [name, locks[i].lockToken]));
    const value = [...tokens.keys()]
      .sort()
      .map((name) => tokens.get(name))
      .join(SEPARATOR);
    const expiration = this.#expirationOf(duration, locks.remainingMs(), settings);
    return new Lock(this, resources, value, attempts, expiration, locks);
  }

  async release(lock: Lock, _settings?: Partial<Settings>): Promise<ExecutionResult> {
    lock.invalidate();
    const [, result] = await this.#execute(async () => {
      if (isHeldHere(lock)) return lock.locks.release();
      await allSettled(
        claimsOf(lock, this.#keyPrefix).map(([name, token]) => this.#holdfast.release(name, token)),
      );
    });
    return result;
  }

  /** Extends the lock, so that it is held for `duration` from now. */
  async extend(existing: Lock, duration: number, settings?: Partial<Settings>): Promise<Lock> {
    checkDuration(duration);
    if (existing.expiration < Date.now()) {
      throw new ExecutionError('Cannot extend an already-expired lock.', []);
    }
    const { locks, resources, value } = existing;
    const [remainingMs, { attempts }] = await this.#execute(() => this.#renew(existing, ttlOf(duration)));
    existing.invalidate();
    return new Lock(
      this,
      resources,
      value,
      attempts,
      this.#expirationOf(duration, remainingMs, settings),
      locks,
    );
  }

  /** Runs `routine` while the resources are held, for as long as it takes. */
  using<T>(resources: string[], duration: number, routine: Routine<T>): Promise<T>;
  using<T>(
    resources: string[],
    duration: number,
    settings: Partial<Settings>,
    routine: Routine<T>,
  ): Promise<T>;
  async using<T>(
    resources: string[],
    duration: number,
    settingsOrRoutine: Partial<Settings> | Routine<T>,
    lastRoutine?: Routine<T>,
  ): Promise<T> {
    checkDuration(duration);
    const isPlain = typeof settingsOrRoutine === 'function';
    const settings = isPlain ? {} : settingsOrRoutine;
    const routine = isPlain ? settingsOrRoutine : lastRoutine;
    if (typeof routine !== 'function') throw new TypeError('using needs a routine');
    const { automaticExtensionThreshold } = { ...this.settings, ...settings };
    if (duration < automaticExtensionThreshold + EXTENSION_MARGIN_MS) {
      throw new RangeError(
        `duration must be at least ${EXTENSION_MARGIN_MS} ms more than automaticExtensionThreshold`,
      );
    }
    const [locks] = await this.#acquire(resources, duration, settings, Infinity);
    for (const lock of locks) (lock as HeldLock).claim.isInBlock = true;
    const { signal } = locks;
    Object.defineProperty(signal, 'error', { get: () => signal.reason as Error | undefined });
    try {
      return await routine(signal, locks);
    } finally {
      await this.#execute(() => locks.release());
    }
  }

  /** Holding some locks while waiting for another could deadlock programs that are safe with redlock. */
  #acquire(
    resources: string[],
    duration: number,
    settings: Partial<Settings> | undefined,
    maxHoldMs: number,
  ): Promise<[LockGroup, ExecutionResult]> {
    const waitMs = waitMsOf({ ...this.settings, ...settings });
    const ttlMs = ttlOf(duration);
    return this.#execute(() =>
      acquireEmptyHanded({
        host: Reflect.get(this.#holdfast, HOST) ?? systemHost(),
        names: namesOf(resources, this.#keyPrefix),
        waitMs,
        timeoutMs: TIMEOUT_MS,
        options: { ttlMs, maxHoldMs },
        acquire: (name, options) => this.#holdfast.acquire(name, options),
        check(lock) {
          if (lock.remainingMs() === 0)
            throw new UnavailableError('A lock had expired when the others were granted');
        },
      }).then(groupOf),
    );
  }

  /** Returns for how many milliseconds the lock can be trusted now. */
  async #renew(lock: Lock, ttlMs: number): Promise<number> {
    if (isHeldHere(lock)) {
      await allSettled(lock.locks.map((one) => one.renew({ ttlMs })));
      return lock.locks.remainingMs();
    }
    const sentAt = performance.now();
    const renewals = claimsOf(lock, this.#keyPrefix).map(([name, token]) =>
      this.#holdfast.renew(name, token, { ttlMs }),
    );
    const shortestMs = Math.min(
      ttlMs,
      ...(await Promise.all(renewals)).map(({ expiresInMs }) => expiresInMs),
    );
    return deadlineOf(sentAt, 0, shortestMs) - performance.now();
  }

  #expirationOf(duration: number, remainingMs: number, settings: Partial<Settings> | undefined): number {
    const driftMs = Math.round((settings?.driftFactor ?? this.settings.driftFactor) * duration) + DRIFT_MS;
    return Date.now() + Math.floor(Math.min(duration - driftMs, remainingMs));
  }

  async #execute<T>(operation: () => Promise<T>): Promise<[T, ExecutionResult]> {
    const stats = { membershipSize: 1, quorumSize: 1, votesFor: new Set<Holdfast>() };
    const votesAgainst = new Map<Holdfast, Error>();
    const attempts = [Promise.resolve({ ...stats, votesAgainst })];
    try {
      const value = await operation();
      stats.votesFor.add(this.#holdfast);
      return [value, { attempts }];
    } catch (cause) {
      const { message } = cause as Error;
      const error =
        cause instanceof LockHeldError ? new ResourceLockedError(message, { cause }) : (cause as Error);
      votesAgainst.set(this.#holdfast, error);
      this.emit('error', error);
      throw new ExecutionError(`The operation failed: ${message}`, attempts, { cause });
    }
  }
}

function checkDuration(duration: number): void {
  if (Number.isInteger(duration)) return;
  throw new TypeError(`duration must be an integer number of milliseconds, not ${inspect(duration)}`);
}

/**
 * Rounds a short duration up, so the lock is freed later than with redlock, never earlier. A duration
 * that is not positive is passed on for the client to reject.
 */
function ttlOf(duration: number): number {
  return duration > 0 ? Math.max(duration, TTL_MS_MIN) : duration;
}

/** Redlock allows duplicate resources, and Redis converts numbers to strings. */
function namesOf(resources: readonly string[], keyPrefix: string): string[] {
  return [...new Set(Array.from(resources, (resource) => keyPrefix + String(resource)))];
}

/**
 * Whether this client still holds the lock. If not, another program may have acquired or extended it,
 * and only the service knows its state.
 */
function isHeldHere({ locks }: Lock): boolean {
  return locks !== undefined && locks.length > 0 && locks.remainingMs() > 0;
}

/** The name and the lock token of each resource. */
function claimsOf({ resources, value }: Lock, keyPrefix: string): [name: string, token: string][] {
  const names = namesOf(resources, keyPrefix).sort();
  const tokens = value ? value.split(SEPARATOR) : [];
  if (tokens.length !== names.length) {
    throw new Error(`the value belongs to a lock with ${tokens.length} resources, not ${names.length}`);
  }
  return names.map((name, i) => [name, tokens[i]]);
}
