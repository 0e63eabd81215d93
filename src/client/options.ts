/**
 * Validates the options that callers pass. Numbers are checked here, because the binary protocol would
 * silently truncate an invalid one. For strings only the type and length are checked; the service
 * checks the rest.
 */
import type { LockMode } from './protocol/response.ts';
import { MODES } from './protocol/response.ts';
import { PLAIN_TERMS, type Terms } from './transport/call.ts';
import { badRequest, type HoldfastError, quote } from './errors.ts';
import {
  LOCK_DELAY_MS_MAX,
  METADATA_CHARACTERS_MAX,
  OWNER_CHARACTERS_MAX,
  SEMAPHORE_LIMIT_MAX,
  TTL_MS_MAX,
  TTL_MS_MIN,
  WARNINGS_MAX,
} from './limits.ts';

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
  /** The maximum number of holders of a semaphore: 1–10,000. Only for the mode `semaphore`. */
  readonly limit?: number | undefined;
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

const ACQUIRE_OPTIONS: readonly (keyof AcquireOptions)[] = [
  'ttlMs',
  'waitMs',
  'mode',
  'limit',
  'owner',
  'metadata',
  'lockDelayMs',
  'maxHoldMs',
  'signal',
];

const warned = new Set<string>();

/** Warns about a non-fatal mistake, once per process. */
export function warnOnce(message: string): void {
  if (warned.has(message) || warned.size >= WARNINGS_MAX) return;
  warned.add(message);
  if (typeof globalThis.process?.emitWarning === 'function') process.emitWarning(message, 'HoldfastWarning');
  // oxlint-disable-next-line no-console
  else console.warn(`Holdfast: ${message}`);
}

export function wrong(field: string, allowed: string, value: unknown): HoldfastError {
  return badRequest(`${field} must be ${allowed}, not ${describe(value)}`);
}

/** Includes the type, because a value such as "30000" from an environment variable looks right without it. */
function describe(value: unknown): string {
  if (typeof value === 'string') return `the string ${quote(value.slice(0, 40))}`;
  if (typeof value === 'bigint') return `the bigint ${value}`;
  if (typeof value === 'function') return 'a function';
  if (typeof value !== 'object' || value === null) return String(value);
  return `an object of type ${value.constructor?.name ?? 'Object'}`;
}

/**
 * Throws unless `options` is an object. An unknown option only warns, because earlier versions accepted
 * it.
 */
export function checkOptions<Options extends object>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[],
): void {
  if (typeof options !== 'object' || options === null)
    throw wrong(`the options of ${call}`, 'an object', options);
  for (const key in options) {
    if (known.includes(key) || options[key] === undefined) continue;
    const meant = known.find((name) => name.toLowerCase().startsWith(key.toLowerCase()));
    const hint = meant ? `Did you mean ${meant}?` : `Its options are ${known.join(', ')}.`;
    warnOnce(`${call} ignores the unknown option ${quote(key)}. ${hint}`);
  }
}

export function checkAcquireOptions(options: AcquireOptions): void {
  checkOptions('acquire', options, ACQUIRE_OPTIONS);
  checkSignal(options.signal);
}

export function checkSignal(signal: AbortSignal | undefined): void {
  if (signal && typeof signal.addEventListener !== 'function')
    throw wrong('signal', 'an AbortSignal', signal);
}

/** Returns the value if it is an integer in the range, or undefined if none was given. */
export function integerOf(
  field: string,
  value: number | undefined,
  min: number,
  max: number,
): number | undefined {
  if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return value;
  throw wrong(field, typeof value === 'number' ? `an integer from ${min} to ${max}` : 'a number', value);
}

export function ttlOf(ttlMs: number | undefined): number | undefined {
  return integerOf('ttlMs', ttlMs, TTL_MS_MIN, TTL_MS_MAX);
}

/** Checks a number of milliseconds, or `Infinity`. */
export function durationOf(field: string, value: number | undefined, otherwise: number): number {
  if (value === undefined || value === null) return otherwise;
  if (typeof value === 'number' && value >= 0) return value;
  throw wrong(field, 'a number of milliseconds', value);
}

/** Checks only that the string can be sent. The service checks the rest. */
export function textOf(field: string, value: string, charactersMax: number): string {
  if (typeof value !== 'string') throw wrong(field, 'a string', value);
  if (value.length <= charactersMax) return value;
  throw badRequest(`${field} must have at most ${charactersMax} bytes, but has ${value.length} characters`);
}

export function ownerOf(owner: string | undefined): string {
  return textOf('owner', owner ?? '', OWNER_CHARACTERS_MAX);
}

/** Returns the metadata as JSON, or '' if there is none. The service rejects JSON that is not an object. */
export function metadataJson(metadata: Readonly<Record<string, unknown>> | undefined): string {
  let json: string | undefined;
  try {
    json = JSON.stringify(metadata);
  } catch (error) {
    throw badRequest(`metadata can't be written as JSON: ${(error as Error).message}`);
  }
  return textOf('metadata as JSON', json ?? '', METADATA_CHARACTERS_MAX);
}

/** Validates the options and converts them to terms, which cover everything except the TTL and the wait. */
export function termsOf(options: AcquireOptions, defaults: Terms): Terms {
  const { mode, limit, owner, metadata, lockDelayMs } = options;
  if ((mode ?? limit ?? owner ?? metadata ?? lockDelayMs) === undefined) return defaults;
  const number = MODES.indexOf(mode ?? 'exclusive');
  if (number < 0) throw wrong('mode', MODES.join(' or '), mode);
  if ((mode === 'semaphore') !== (limit !== undefined)) {
    throw wrong('limit', 'given for a semaphore and only there', limit);
  }
  return {
    ...PLAIN_TERMS,
    mode: number,
    limit: integerOf('limit', limit, 1, SEMAPHORE_LIMIT_MAX) ?? 0,
    lockDelayMs: integerOf('lockDelayMs', lockDelayMs, 0, LOCK_DELAY_MS_MAX) ?? 0,
    owner: ownerOf(owner ?? defaults.owner),
    metadata: metadataJson(metadata),
    sessionId: defaults.sessionId,
  };
}
