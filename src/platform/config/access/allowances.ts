/**
 * The part `limits:` of the keys file: what principals and namespaces may use. Settings give
 * the rate of principals that are not listed.
 */
import * as z from 'zod';
import { LIMITS } from '../../limits.ts';
import { ConfigError, shown } from '../error.ts';
import { integer, strict } from '../schema.ts';

/** Requests a second, and how many may come at once after a pause. */
export interface Rate {
  readonly perSecond: number;
  readonly burst: number;
}

/** The rates of callers that the keys file does not list; undefined: unlimited. */
export interface UsualRates {
  readonly principal: Rate | undefined;
  /** Of each address, for callers without a valid key. */
  readonly address: Rate | undefined;
}

export interface Allowance {
  readonly principal: string;
  readonly rate: Rate;
}

/** How much of each a principal or namespace may have at once; undefined: as much as it likes. */
export interface Quota {
  readonly scope: 'principals' | 'namespaces';
  /** `*`: each one that is not listed. */
  readonly name: string;
  /** Held, or waited for. */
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
const NAME = 'the name of a principal or namespace, or * for each that is not listed';
const EITHER = 'either principal or namespace';

/** Requests a second, or a burst of requests. */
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

/** Without a burst, one second's worth may come at once. */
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
      reject('.requestsPerSecond', undefined, `${ALLOWED}, beside burst`);
    }
    const rate = rateOf(requestsPerSecond, burst);
    if (rate !== undefined) rates.push({ principal: name, rate });
    return { scope, name, locks, waiters, sessions, sockets };
  });
  const hasQuota = ({ locks, waiters, sessions, sockets }: Quota): boolean =>
    [locks, waiters, sessions, sockets].some((one) => one !== undefined);
  return { rates, quotas: quotas.filter(hasQuota) };
}
