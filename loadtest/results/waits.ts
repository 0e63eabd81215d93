/** What the acquires of a workload that waits went through, including their time in the locks' queues. Pure. */
import { addUp, type Latency, millisecondsAt } from './latency.ts';
import { sum } from './statistics.ts';

/** The label of an acquire that was granted after another client. Its latency depends on that client. */
export const WAITED = 'acquire, waited';
/** The label of an acquire that left a queue or found it full, as the workload expects. */
export const GAVE_UP = 'acquire, gave up';

/** The targets on the time from acquire to grant, with the percentile of each. */
export const GRANT_TARGETS = { grantP50Ms: 'p50Ms', grantP95Ms: 'p95Ms', grantP99Ms: 'p99Ms' } as const;

/** A percentile of the time from acquire to grant is null if too many acquires gave up to reach it. */
export interface Waits extends Readonly<Record<keyof typeof GRANT_TARGETS, number | null>> {
  /** Whether the workload has acquires that wait. */
  readonly canWait: boolean;
  readonly acquires: number;
  /** The acquires that were queued or gave up, and those that gave up. */
  readonly waited: number;
  readonly gaveUp: number;
  /** The latencies of the acquires that were queued or gave up, added up. */
  readonly waitedSeconds: number;
}

type ByOp = Readonly<Record<string, Latency>>;

/** Returns undefined if no acquire was granted or gave up. */
export function waitsOf(results: readonly { readonly byOp: ByOp }[]): Waits | undefined {
  const labelled = (...labels: string[]): Latency[] =>
    results.flatMap(({ byOp }) => labels.flatMap((label) => byOp[label] ?? []));
  const pooled = (...labels: string[]) => addUp(labelled(...labels).map(({ histogram }) => histogram));
  const [granted, waited] = [pooled('acquire', WAITED), pooled(WAITED, GAVE_UP)];
  const gaveUp = sum(labelled(GAVE_UP).map(({ count }) => count));
  const acquires = granted.totalCount + gaveUp;
  if (acquires === 0) return undefined;
  // An acquire that gave up ranks behind every grant. Otherwise a short waitMs would meet any target.
  const at = (percentile: number): number | null => {
    const ofGranted = (percentile * acquires) / granted.totalCount;
    return ofGranted > 100 ? null : millisecondsAt(granted, ofGranted);
  };
  return {
    ...{ canWait: labelled(WAITED).length > 0, acquires, waited: waited.totalCount, gaveUp },
    waitedSeconds: (waited.mean * waited.totalCount) / 1e6,
    ...{ grantP50Ms: at(50), grantP95Ms: at(95), grantP99Ms: at(99) },
  };
}
