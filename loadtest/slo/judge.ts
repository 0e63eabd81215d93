/**
 * Decides whether a profile met its targets. Latencies and the achieved rate are judged by their medians over
 * the runs, errors over all runs together, and the audit trail by its worst run. A run that died or violated lock safety always fails the
 * profile.
 */
import {
  achievableOf,
  errorsOf,
  measuredErrorsOf,
  mergeLatencies,
  type LoadResult,
} from '../results/result.ts';
import type { TargetName, Targets } from './config.ts';
import { saturationOf, type Saturation } from './cores.ts';
import { isMeasured, type Measurement, type ProfileRuns } from './records.ts';
import { median, sum } from '../results/statistics.ts';
import { diagnose, type Diagnosis } from '../diagnosis/limit.ts';

/** Medians over the runs of a profile or of its ceiling. */
export interface Figures {
  readonly runs: number;
  readonly offered: number;
  readonly achieved: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly p99Ms: number;
}

export interface Check {
  readonly target: TargetName;
  /** `measured` is undefined if there was nothing to measure. */
  readonly bound: number;
  readonly measured: number | undefined;
  readonly met: boolean;
}

export interface Verdict {
  readonly profile: string;
  readonly figures: Figures | undefined;
  readonly ceiling: Figures | undefined;
  readonly checks: readonly Check[];
  /** Descriptions of the runs that died, including ceiling runs. */
  readonly died: readonly string[];
  /** Errors among the ops that were due in the measured time, over all runs. */
  readonly errors: number;
  readonly errorRate: number;
  /** Safety violations in all runs: two holders of a lock, or a fencing token that did not rise. */
  readonly unsafe: number;
  /** Every target was met, no run died, and there was no safety violation. */
  readonly met: boolean;
  /** Ignores the targets: no run died or was unsafe, and every op that was sent got the expected response. */
  readonly worked: boolean;
  /** Set if a target was missed while the CPUs were saturated. */
  readonly saturation?: Saturation;
  /** The median share of steal time. Set if a target was missed while it was notable. */
  readonly steal?: number;
  /** Set if a running cluster missed a target. */
  readonly diagnosis?: Diagnosis;
  /** The driver was the limit, so the miss says nothing about the servers. */
  readonly inconclusive?: true;
  /** Why the profile did not run. It is not met. */
  readonly skipped?: string;
}

const NOTABLE_STEAL = 0.03;

/** @param cores the cores that were available to the servers and the load */
export function judge({ profile, runs, ceilings, skipped }: ProfileRuns, cores = Infinity): Verdict {
  const measured = runs.filter(isMeasured);
  const figures = figuresOf(
    measured.map(({ result }) => ({ ...result, offered: dueOf(result, profile.rate) })),
  );
  const ceiling = figuresOf(ceilings.filter(isMeasured).map(({ result }) => result));
  const died = [
    ...runs.flatMap((run) => (isMeasured(run) ? [] : [`run ${run.run}: ${run.failure}`])),
    ...ceilings.flatMap((run) => (isMeasured(run) ? [] : [`ceiling of run ${run.run}: ${run.failure}`])),
  ];
  const errors = sum(measured.map(({ result }) => measuredErrorsOf(result)));
  const all = sum(measured.map(({ result }) => result.offered * result.seconds));
  const errorRate = errors / Math.max(1, all);
  const unsafe = sum(measured.map(({ result }) => result.safety.twoHolders + result.safety.fallingFences));
  const checks = skipped
    ? []
    : checksOf(profile.targets, measuredBy(measured, profile.rate, figures, ceiling, errorRate));
  const areAllMet = checks.every((check) => check.met);
  const saturation = areAllMet ? undefined : saturationOf(measured, profile.rate, cores);
  const steal = median(measured.map((run) => run.steal ?? 0));
  const isSound = runs.length > 0 && died.length === 0 && unsafe === 0;
  const diagnosis = diagnosisOf(measured, checks);
  return {
    profile: profile.name,
    figures,
    ceiling,
    checks,
    died,
    errors,
    errorRate,
    unsafe,
    met: isSound && areAllMet,
    // Ops that found no free client in time only show that the machine is slow.
    worked: isSound && measured.every(({ result }) => errorsOf(result) === result.unsent),
    ...(saturation && { saturation }),
    ...(!areAllMet && steal >= NOTABLE_STEAL && { steal }),
    ...(diagnosis && { diagnosis }),
    ...(isSound && diagnosis?.limit === 'driver' && { inconclusive: true }),
    ...(skipped && { skipped }),
  };
}

/** The offered rate, with the ops that did not follow because an earlier one failed. */
export function dueOf(result: LoadResult, rate: number): number {
  return Math.max(result.offered, achievableOf(result, rate));
}

/** Servers that share their machine with the load get no diagnosis, because `saturationOf` sees all its cores. */
function diagnosisOf(runs: readonly Measurement[], checks: readonly Check[]): Diagnosis | undefined {
  const missed = checks.filter(({ met }) => !met);
  if (missed.length === 0) return undefined;
  const run = missed.some(({ target }) => target === 'errorRate')
    ? runs.toSorted((a, b) => measuredErrorsOf(a.result) - measuredErrorsOf(b.result)).at(-1)
    : middleRun(runs);
  const objectiveMs = checks.find(({ target }) => target === 'p95Ms')?.bound;
  return run === undefined || run.footprint !== undefined ? undefined : diagnose(run.result, objectiveMs);
}

/** The run with the median P95, which represents the profile in plots over time. */
export function middleRun(runs: readonly Measurement[]): Measurement | undefined {
  return runs.toSorted((a, b) => a.result.latency.p95Ms - b.result.latency.p95Ms)[(runs.length - 1) >> 1];
}

/** Whether the target is a lower bound. */
export function isLeast(target: TargetName): boolean {
  return target === 'achieved' || target === 'strongOverCached' || target === 'cacheHits';
}

type Measured = Readonly<Record<TargetName, number | undefined>>;

function measuredBy(
  runs: readonly Measurement[],
  rate: number,
  figures: Figures | undefined,
  ceiling: Figures | undefined,
  errorRate: number,
): Measured {
  const handOffs = runs.map(({ result }) => result.handOff).filter(({ count }) => count > 0);
  const lags = runs.flatMap(({ auditLagMs }) => auditLagMs ?? []);
  return {
    achieved: median(runs.map(({ result }) => result.achieved / achievableOf(result, rate))),
    errorRate: runs.length === 0 ? undefined : errorRate,
    p50Ms: figures?.p50Ms,
    p95Ms: figures?.p95Ms,
    p99Ms: figures?.p99Ms,
    handOffP50Ms: median(handOffs.map(({ p50Ms }) => p50Ms)),
    handOffP95Ms: median(handOffs.map(({ p95Ms }) => p95Ms)),
    overCeilingP50Ms:
      figures === undefined || ceiling === undefined ? undefined : figures.p50Ms - ceiling.p50Ms,
    ...cachedReadsOf(runs),
    auditLagMs: lags.length === 0 ? undefined : Math.max(...lags),
  };
}

function cachedReadsOf(
  runs: readonly Measurement[],
): Pick<Measured, 'cachedP50Ms' | 'strongOverCached' | 'cacheHits'> {
  const reads = runs.flatMap(({ result }) => {
    const { byOp } = result;
    const cached = [byOp['cached'], byOp['cached, other owner']].filter((latency) => latency !== undefined);
    // If the driver did not know the owners, it could not separate forwarded reads, so use all strong reads.
    const strong = byOp['get, other owner'] ?? byOp['get'];
    return cached.length === 0 ? [] : [{ cached: mergeLatencies(cached).p50Ms, strong: strong?.p50Ms }];
  });
  const both = reads.flatMap(({ cached, strong }) => (strong === undefined ? [] : [strong / cached]));
  const hits = runs.flatMap(({ counters }) => counters?.cacheHits ?? []);
  return {
    cachedP50Ms: median(reads.map(({ cached }) => cached)),
    strongOverCached: median(both),
    cacheHits: median(hits),
  };
}

function checksOf(targets: Targets, measured: Measured): Check[] {
  return (Object.keys(measured) as TargetName[]).flatMap((target) => {
    const bound = targets[target];
    if (bound === undefined) return [];
    const value = Number.isNaN(measured[target]) ? undefined : measured[target];
    const met = value !== undefined && (isLeast(target) ? value >= bound : value <= bound);
    return [{ target, bound, measured: value, met }];
  });
}

type WithLatency = Pick<LoadResult, 'offered' | 'achieved' | 'latency'>;

function figuresOf(results: readonly WithLatency[]): Figures | undefined {
  if (results.length === 0) return undefined;
  const of = (value: (result: WithLatency) => number): number => median(results.map(value));
  return {
    runs: results.length,
    offered: of((result) => result.offered),
    achieved: of((result) => result.achieved),
    p50Ms: of(({ latency }) => latency.p50Ms),
    p95Ms: of(({ latency }) => latency.p95Ms),
    p99Ms: of(({ latency }) => latency.p99Ms),
  };
}
