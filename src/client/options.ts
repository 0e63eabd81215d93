/**
 * Validates the options that callers pass. Numbers are checked here, because the binary protocol would
 * silently truncate an invalid one. For strings only the type and length are checked; the service
 * checks the rest.
 */
import { type AcquireOptions, INTEGER_OPTIONS, INTEGER_RANGES, OPTION_NAMES } from './acquire-options.ts';
import { MODES } from './protocol/response.ts';
import { PLAIN_PARAMS, type Params } from './transport/call.ts';
import { badRequest, type HoldfastError, quote } from './errors.ts';
import {
  METADATA_CHARACTERS_MAX,
  OWNER_CHARACTERS_MAX,
  TOKEN_CHARACTERS_MAX,
  TTL_MS_MAX,
  TTL_MS_MIN,
  WARNINGS_MAX,
} from './limits.ts';
import { isNode } from './runtime.ts';

const warned = new Set<string>();

/** Warns about a non-fatal mistake, once per process. */
export function warnOnce(message: string): void {
  if (warned.has(message) || warned.size >= WARNINGS_MAX) return;
  warned.add(message);
  warn(message);
}

export function warn(message: string): void {
  if (isNode) globalThis.process.emitWarning(message, 'HoldfastWarning');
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

/** Throws unless `options` is an object with only known options: a misspelt `ttl` must not get the default. */
export function checkOptions<Options extends object>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[],
): void {
  const unknown = describeUnknown(call, options, known);
  if (unknown !== undefined) throw badRequest(`${call} has no option ${unknown}`);
}

/** For calls that must go ahead, because a typing error would otherwise leave a lock held, or let it expire. */
export function warnOfUnknownOptions<Options extends object>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[],
): void {
  const unknown = describeUnknown(call, options, known);
  if (unknown !== undefined) warnOnce(`${call} ignores the unknown option ${unknown}`);
}

/** Returns the first unknown option with a hint, if there is one. Throws unless `options` is an object. */
function describeUnknown<Options extends object>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[],
): string | undefined {
  if (typeof options !== 'object' || options === null)
    throw wrong(`the options of ${call}`, 'an object', options);
  for (const key in options) {
    if (known.includes(key) || options[key] === undefined) continue;
    const meant = known.find((name) => name.toLowerCase().startsWith(key.toLowerCase()));
    return `${quote(key)}. ${meant ? `Did you mean ${meant}?` : `Its options are ${known.join(', ')}.`}`;
  }
  return undefined;
}

export function checkAcquireOptions(options: AcquireOptions): void {
  checkOptions('acquire', options, OPTION_NAMES);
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

/** Returns 0 if the lock is not to be kept. */
export function keepMsOf(keepMs: number | undefined): number {
  return keepMs === 0 ? 0 : (integerOf('keepMs', keepMs, TTL_MS_MIN, TTL_MS_MAX) ?? 0);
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

export function tokenOf(token: string): string {
  return textOf('a lock token', token, TOKEN_CHARACTERS_MAX);
}

export function ownerOf(owner: string | undefined): string | undefined {
  return owner === undefined || owner === null ? undefined : textOf('owner', owner, OWNER_CHARACTERS_MAX);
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

/** Validates the options and converts them to `Params`, which cover everything except the TTL and the wait. */
export function paramsOf(options: AcquireOptions, defaults: Params): Params {
  const { mode, limit, owner, metadata } = options;
  let given: unknown = mode ?? owner ?? metadata;
  for (const name of INTEGER_OPTIONS) given ??= options[name];
  if (given === undefined) return defaults;
  const number = MODES.indexOf(mode ?? 'exclusive');
  if (number < 0) throw wrong('mode', `one of ${MODES.join(', ')}`, mode);
  if ((mode === 'semaphore') !== (limit !== undefined)) {
    throw wrong('limit', 'given for a semaphore and omitted otherwise', limit);
  }
  const params = {
    ...PLAIN_PARAMS,
    mode: number,
    owner: ownerOf(owner ?? defaults.owner),
    metadata: metadataJson(metadata),
    sessionId: defaults.sessionId,
  };
  for (const name of INTEGER_OPTIONS) {
    const [min, max] = INTEGER_RANGES[name];
    params[name] = integerOf(name, options[name], min, max) ?? 0;
  }
  if (params.permits > params.limit) {
    throw wrong(
      'permits',
      limit ? `at most the limit of ${limit}` : 'given only for a semaphore',
      params.permits,
    );
  }
  // The default is not sent, which spares the request its extension.
  if (params.permits === 1) params.permits = 0;
  return params;
}
