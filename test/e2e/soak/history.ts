/** What the soak test saw, and the checks that need nothing else. All times are from `performance.now()`. */
import { checkClaims, type Held } from '../../../harness/chaos/checker.ts';

/** The TTL of all locks and sessions. */
export const TTL_MS = 30_000;
const KINDS = ['quick', 'wait', 'semaphore', 'long', 'session'] as const;
export type Kind = (typeof KINDS)[number];

interface Span {
  readonly from: number;
  readonly to: number;
}

/** A call of a client that rejected, or a lost lock. */
interface Failure extends Span {
  readonly client: string;
  readonly what: string;
  /** The reason of a loss, or else the error's code. */
  readonly code: string | undefined;
  readonly message: string;
}

export interface Sample {
  readonly at: number;
  /** The space in use in all shards. */
  readonly etcdBytes: number;
  /** The sum of all quota counts. */
  readonly usage: number;
}

export class History {
  /** Adding it to a time gives the time of the logs. */
  readonly timeOrigin = performance.timeOrigin;
  readonly events: (Span & { readonly name: string; readonly isFailure: boolean })[] = [];
  /** A name is the namespace, a space, and the lock's name. */
  readonly claims: (Held & { readonly kind: Kind })[] = [];
  readonly failures: Failure[] = [];
  /** What went wrong for the applications beside floods. */
  readonly floodProblems: string[] = [];
  readonly samples: Sample[] = [];
  cachedReads = 0;

  count(kind: Kind): number {
    return this.claims.filter((claim) => claim.kind === kind).length;
  }

  summary(): string {
    const claims = KINDS.map((kind) => `${this.count(kind)} ${kind}`).join(', ');
    const sizes = quarters(this.samples.map(({ etcdBytes }) => etcdBytes / 2 ** 20));
    return [
      `${this.events.length} events; claims: ${claims}; ${this.cachedReads} cached reads; ${this.failures.length} failed calls`,
      `etcd in each quarter of the run: ${sizes.map((some) => `${Math.min(...some).toFixed(1)}–${Math.max(...some).toFixed(1)}`).join(', ')} MiB`,
    ].join('\n');
  }
}

/** Checks exclusion and fencing tokens, and that only failures made calls fail. */
export function checkHistory(history: History): string[] {
  const faults = history.events.filter(({ isFailure }) => isFailure);
  const isExplained = ({ code, from, to }: Failure): boolean => {
    // The service must never forget a claim. A client may give one up if it could not renew it.
    if (code !== 'expired' && code !== 'unavailable') return false;
    const since = code === 'expired' ? from - TTL_MS : from;
    return faults.some((fault) => fault.from < to && since < fault.to);
  };
  const unexplained = history.failures.filter((failure) => !isExplained(failure));
  return [
    ...history.floodProblems,
    ...checkClaims(history.claims),
    ...unexplained.map(({ client, what, code, message, to }) => {
      return `${new Date(history.timeOrigin + to).toISOString()} ${client}, ${what}: ${code}: ${message}`;
    }),
    ...KINDS.filter((kind) => history.count(kind) === 0).map((kind) => `no claim of the kind "${kind}"`),
  ];
}

/** The size rises and falls with journals and compactions, and needs some minutes to reach its level. */
const SIZE_SLACK_BYTES = 4 * 2 ** 20;

/** Checks that the size still falls, in the last quarter of the run, to what it reached in the first half. */
export function checkLevel(sizes: readonly number[]): string[] {
  const [first, second, , last] = quarters(sizes);
  const [before, after] = [Math.max(...first, ...second), Math.min(...last)];
  if (after <= before + SIZE_SLACK_BYTES) return [];
  return [`etcd grows: at most ${before} bytes in the first half, at least ${after} in the last quarter`];
}

function quarters(values: readonly number[]): number[][] {
  return [0, 1, 2, 3].map((i) => values.slice((i * values.length) / 4, ((i + 1) * values.length) / 4));
}

export function checkCache({ cachedReads }: History): string[] {
  return cachedReads > 0 ? [] : ['no read was served from the cache'];
}
