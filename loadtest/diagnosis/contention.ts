/** Says whether the queue of a lock explains a missed target. Pure. */
import { digits, percent, whole } from '../report/text.ts';
import { grantsPerSecond, type HotLock } from '../results/demand.ts';
import type { LoadResult } from '../results/result.ts';
import { sum } from '../results/statistics.ts';
import type { Tally } from '../results/tally.ts';
import { GRANT_TARGETS, type Waits, waitsOf } from '../results/waits.ts';

/** The targets that a run or a step missed, and its counts. */
export interface Miss {
  readonly missed: readonly { readonly target: string; readonly bound: number }[];
  readonly tally: Tally;
}

export interface Contention {
  /** The hold times alone exceed the lock's time, so no server or driver could deliver the load. */
  readonly isCertain: boolean;
  readonly evidence: string;
  readonly advice: string;
}

const QUEUE_ERRORS = ['wait_timeout', 'queue_full'];
/** If more of the ops fail for other reasons, those come first. */
const OTHER_ERRORS_SHARE = 0.01;
/** The end of a run cuts its waits short, to half if the queue has grown steadily. */
const WAITS_EXPLAIN = 4;

export function contentionOf(result: LoadResult, { missed, tally }: Miss): Contention | undefined {
  const { errors, demand, latency, byOp } = result;
  const waits = waitsOf([result]);
  const queueErrors = sum(QUEUE_ERRORS.map((code) => errors[code] ?? 0));
  const otherErrors = sum(Object.values(errors)) - queueErrors + result.cut;
  if (!waits || waits.waited + queueErrors === 0 || otherErrors > OTHER_ERRORS_SHARE * tally.offered)
    return undefined;
  const lock = demand?.hottest;
  const due = tally.planned ?? tally.offered;
  const rate = due / tally.seconds;
  const isFullAt = (roundTripMs: number): boolean =>
    lock !== undefined && rate * lock.acquiresPerOp >= grantsPerSecond(lock, roundTripMs);
  const isCertain = isFullAt(0);
  // Slow servers lengthen the queues too.
  if (!isCertain && missed.some(({ target }) => /^p\d+Ms$/.test(target))) return undefined;
  const isFull = isFullAt(latency.p50Ms);
  const isExplained = ({ target, bound }: Miss['missed'][number]): boolean => {
    if (Object.hasOwn(GRANT_TARGETS, target))
      return isCertain || byOp['acquire'][GRANT_TARGETS[target as keyof typeof GRANT_TARGETS]] <= bound;
    if (target === 'errorRate') return queueErrors + (isFull ? result.unsent : 0) > otherErrors;
    if (target !== 'achieved') return false;
    // On average, so many cycles were in a queue, or failed there.
    const cycles = waits.waitedSeconds / tally.seconds + queueErrors;
    const missing = due - tally.skipped - tally.rejected - tally.achieved;
    return isFull || WAITS_EXPLAIN * cycles * (1 + (demand?.followers ?? 1)) >= missing;
  };
  if (!missed.some(isExplained)) return undefined;
  const isMostlyRoundTrips = lock !== undefined && lock.roundTrips * latency.p50Ms > lock.holdMs;
  return {
    isCertain,
    evidence: lock ? lockText(lock, rate, latency.p50Ms) : waitsText(waits, queueErrors),
    advice: isMostlyRoundTrips
      ? 'Spread the work over more locks, or shorten the round trips between clients, servers and their store.'
      : "Hold the lock for less time, or spread the work over more locks. More machines won't help.",
  };
}

function lockText(lock: HotLock, rate: number, roundTripMs: number): string {
  const { part, permits, holdMs, roundTrips, acquiresPerOp } = lock;
  const grants = grantsPerSecond(lock, roundTripMs);
  return (
    `the hottest lock${part ? ` of part ${part}` : ''} ${permits > 1 ? `has ${whole(permits)} permits, and ` : ''}` +
    `is held for ${digits(holdMs)} ms, plus ${digits(roundTrips * roundTripMs)} ms of round trips. ` +
    `That allows ${digits(grants)} grants/s, or ${digits(grants / acquiresPerOp)} ops/s of this workload, ` +
    `and ${digits(rate * acquiresPerOp)} acquires/s were due on it`
  );
}

function waitsText({ waited, acquires }: Waits, failed: number): string {
  return `${percent((waited + failed) / (acquires + failed))} of the acquires waited in a queue`;
}
