/**
 * Declares the options of an acquire. The client can't import the server's declaration
 * (protocol/acquire-options.ts), so a test checks that the two agree.
 */
import { LOCK_DELAY_MS_MAX, SEMAPHORE_LIMIT_MAX } from './limits.ts';
import type { LockMode } from './protocol/response.ts';

export interface AcquireOptions {
  /**
   * How long the service keeps the lock after the last renewal: 1,000–86,400,000 ms.
   * Default: the TTL of the client, 30,000. With a short TTL the lock of a dead holder
   * becomes free sooner.
   */
  readonly ttlMs?: number | undefined;
  /**
   * How long to wait for the lock, in ms. `Infinity` is allowed. Default 0: the call
   * fails if the lock is held.
   */
  readonly waitMs?: number | undefined;
  /** Default `exclusive`. */
  readonly mode?: LockMode | undefined;
  /** The number of permits of a semaphore: 1–10,000. Only for the mode `semaphore`. */
  readonly limit?: number | undefined;
  /** How many of the semaphore's permits to take, all at once: 1 to `limit`. Default 1. */
  readonly permits?: number | undefined;
  /** A human-readable label, at most 256 bytes. Default: the label of the client. */
  readonly owner?: string | undefined;
  /** Data for anyone who reads the lock's state: an object of at most 1,024 bytes as JSON. */
  readonly metadata?: Readonly<Record<string, unknown>> | undefined;
  /** How long the lock stays unavailable after it is lost (not released): 0–300,000 ms. Default 0. */
  readonly lockDelayMs?: number | undefined;
  /**
   * How long the lock keeps renewing itself, in ms. It ends at most one TTL later. Default `Infinity`.
   * With 0 it never renews itself.
   */
  readonly maxHoldMs?: number | undefined;
  /** Cancels the acquire, not the lock. The call rejects with the signal's reason, and nothing stays held. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * The key of an option that only groups set, for `Call.isPaced`. It is a registered symbol, because the redlock
 * adapter may use another copy of the client.
 */
export const PACED = Symbol.for('holdfast.paced');

/** The key of an option that only waiting groups set: when their wait ends, on the client's clock. */
export const GROUP_WAIT_UNTIL = Symbol();

/** The key of an option that only reported groups set: their `traceparent`, or ''. Their locks have no spans. */
export const GROUP_TRACE = Symbol();

/** The key of an option that only `once` sets: the `firing` and `keepMs` of the acquire's `Params`. */
export const FIRING = Symbol();

/** The key of an option that elections and `holdfast run` set, for `Params.standby`. */
export const STANDBY = Symbol();

/**
 * The integer options that are sent to the service as they are, each with its minimum and maximum, in
 * their order on the wire. Validation and both transports are derived from this table.
 */
export const INTEGER_RANGES = {
  limit: [1, SEMAPHORE_LIMIT_MAX],
  lockDelayMs: [0, LOCK_DELAY_MS_MAX],
  permits: [1, SEMAPHORE_LIMIT_MAX],
} as const satisfies { [Name in keyof AcquireOptions]?: readonly [number, number] };

export type IntegerOption = keyof typeof INTEGER_RANGES;
export const INTEGER_OPTIONS = Object.keys(INTEGER_RANGES) as IntegerOption[];

export const OPTION_NAMES: readonly (keyof AcquireOptions)[] = [
  'ttlMs',
  'waitMs',
  'mode',
  ...INTEGER_OPTIONS,
  'owner',
  'metadata',
  'maxHoldMs',
  'signal',
];
