/**
 * The `limits:` section of the keys file: rate limits and quotas of principals and namespaces. Principals
 * that are not listed get the rate from the settings.
 */
import * as z from 'zod';
import { LIMITS } from '../../limits.ts';
import { ConfigError, shown } from '../error.ts';
import { integer, strict } from '../schema.ts';

/** Requests per second, and the burst that is allowed after an idle period. */
export interface Rate {
  readonly perSecond: number;
  readonly burst: number;
}

/** Default rates for callers that the keys file does not list. Undefined means unlimited. */
export interface DefaultRates {
  readonly principal: Rate | undefined;
  /** Applies per IP address to callers without a valid key. */
  readonly address: Rate | undefined;
}

export interface Allowance {
  readonly principal: string;
  readonly rate: Rate;
}

/** What a principal or namespace may hold at one time. Undefined means unlimited. */
export interface Quota {
  readonly scope: 'principals' | 'namespaces';
  /** `*` matches every name that is not listed. */
  readonly name: string;
  /** Counts both held and awaited locks. */
  readonly locks: number | undefined;
  readonly waiters: number | undefined;
  readonly sessions: number | undefined;
  readonly sockets: number | undefined;
}

export interface Allowances {
  readonly rates: readonly Allowance[];
  readonly quotas: readonly Quota[];
}

const ALLOWED = `an integer 1–${LIMITS.requestsPerSecondMax}`;
const NAME = 'the name of a principal or namespace, or * for all that are not listed';
const EITHER = 'either principal or namespace';

/** Requests per second, or a burst size. */
export const requests = integer(1, LIMITS.requestsPerSecondMax, ALLOWED);
const quota = integer(0, LIMITS.quotaMax).optional();

export const allowanceSchema = strict({
  principal: z.string(NAME).min(1, NAME).optional(),
  namespace: z.string(NAME).min(1, NAME).optional(),
  requestsPerSecond: requests.optional(),
  burst: requests.optional(),
  locks: quota,
  waiters: quota,
  sessions: quota,
  sockets: quota,
});

/** The burst defaults to one second's worth of requests. */
export function rateOf(perSecond: number | undefined, burst: number | undefined): Rate | undefined {
  return perSecond === undefined ? undefined : { perSecond, burst: burst ?? perSecond };
}

/**
 * @param path the keys file, for messages
 * @throws ConfigError
 */
export function allowancesOf(parsed: readonly z.output<typeof allowanceSchema>[], path: string): Allowances {
  const known = new Set<string>();
  const rates: Allowance[] = [];
  const quotas = parsed.map((one, i): Quota => {
    const { principal, namespace, requestsPerSecond, burst, locks, waiters, sessions, sockets } = one;
    const reject = (setting: string, value: unknown, allowed: string): never => {
      throw new ConfigError(`${path}: limits[${i}]${setting} is ${shown(value)}; allowed: ${allowed}`);
    };
    if ((principal === undefined) === (namespace === undefined)) reject('', one, EITHER);
    const scope = principal === undefined ? 'namespaces' : 'principals';
    const name = principal ?? namespace!;
    if (known.has(scope + name)) reject(`.${scope.slice(0, -1)}`, name, 'one that is not listed twice');
    known.add(scope + name);
    if (requestsPerSecond !== undefined && (principal === undefined || name === '*')) {
      reject(
        '.requestsPerSecond',
        requestsPerSecond,
        'a rate for a single principal; for all use rate-limit',
      );
    }
    if (burst !== undefined && requestsPerSecond === undefined) {
      reject('.requestsPerSecond', undefined, `${ALLOWED}, required with burst`);
    }
    const rate = rateOf(requestsPerSecond, burst);
    if (rate !== undefined) rates.push({ principal: name, rate });
    return { scope, name, locks, waiters, sessions, sockets };
  });
  const hasQuota = ({ locks, waiters, sessions, sockets }: Quota): boolean =>
    [locks, waiters, sessions, sockets].some((one) => one !== undefined);
  return { rates, quotas: quotas.filter(hasQuota) };
}
