/** Collects the evidence of a profile's runs, and has verdict/decide.ts judge it. Pure. */
import { diagnose, type Diagnosis, isOfLoad, withContention } from '../diagnosis/limit.ts';
import { digits, percent } from '../report/text.ts';
import { errorsOf, type Latency, mergeLatencies } from '../results/result.ts';
import { median, sum } from '../results/statistics.ts';
import type { Tally } from '../results/tally.ts';
import { GRANT_TARGETS, type Waits, waitsOf } from '../results/waits.ts';
import {
  achievedShareOf,
  type Check,
  decide,
  type Figures,
  type Measured,
  percentilesOf,
} from '../verdict/decide.ts';
import { TOLERANCE } from '../verdict/delivery.ts';
import { tallyOf } from '../verdict/tallies.ts';
import type { Profile } from './config.ts';
import { saturationOf, type Saturation } from './cores.ts';
import { type CeilingMeasurement, isMeasured, type Measurement, type ProfileRuns } from './records.ts';

export interface RunFigures extends Figures {
  readonly run: number;
  /** The share of its due ops that succeeded in time. */
  readonly share: number;
}

export interface Verdict {
  readonly profile: string;
  readonly figures: Figures | undefined;
  readonly ceiling: Figures | undefined;
  /** Each measured run alone, and descriptions of those that differ much from the others. */
  readonly byRun: readonly RunFigures[];
  readonly outliers: readonly string[];
  readonly checks: readonly Check[];
  /** Set if the workload waits for locks, or a target is about grants. */
  readonly waits?: Waits;
  /** Descriptions of the runs that died, including ceiling runs. */
  readonly died: readonly string[];
  /** Errors among the ops that were due in the measured time, over all runs. */
  readonly errors: number;
  readonly errorRate: number;
  /** Safety violations in all runs: two holders of a lock, or a fencing token that did not rise. */
  readonly unsafe: number;
  /** The whole load was delivered, every target was met, and there was no safety violation. */
  readonly met: boolean;
  /** Ignores the targets: no run died or was unsafe, and every op that was sent got the expected response. */
  readonly worked: boolean;
  /** Set if a target was missed while the CPUs were saturated. */
  readonly saturation?: Saturation;
  /** The median share of steal time. Set if a target was missed while it was notable. */
  readonly steal?: number;
  /** Set if a running cluster missed a target, or if rejections or contention were the cause. */
  readonly diagnosis?: Diagnosis;
  /** The runs say nothing about the objective: `reasons` has the cause, or else the driver was the limit. */
  readonly inconclusive?: true;
  readonly reasons: readonly string[];
  /** The rate that the profile asks for, in ops/s. Set if expected rejections made the driver send notably less. */
  readonly askedRate?: number;
  /** Why the profile did not run. It is not met. */
  readonly skipped?: string;
}

const NOTABLE_STEAL = 0.03;
/** A run differs much if its P95 is this many times that of the other runs, and this much higher. */
const OUTLIER_FACTOR = 2;
const OUTLIER_MS = 5;

export interface Setting {
  /** There, a run dies because it could not send its load. Otherwise a server that the gate started has failed. */
  readonly isRunningCluster?: boolean;
  /** The number of runs that were planned, if a signal ended them. */
  readonly interruptedOf?: number;
}

/** @param cores the cores that were available to the servers and the load */
export function judge(found: ProfileRuns, cores = Infinity, setting: Setting = {}): Verdict {
  const { profile, runs, ceilings, skipped } = found;
  const { isRunningCluster = false, interruptedOf: planned = 1 } = setting;
  const measured = runs.filter(isMeasured);
  const tallies = measured.map((run) => tallyOfRun(run, profile));
  const ceiling = ceilingOf(ceilings.filter(isMeasured));
  const died = [
    ...runs.flatMap((run) => (isMeasured(run) ? [] : [`run ${run.run}: ${run.failure}`])),
    ...ceilings.flatMap((run) => (isMeasured(run) ? [] : [`ceiling of run ${run.run}: ${run.failure}`])),
  ];
  const unsafe = sum(measured.map(({ result }) => result.safety.twoHolders + result.safety.fallingFences));
  const waits = waitsOf(measured.map(({ result }) => result));
  const isIncomplete = !skipped && measured.length < Math.max(planned, runs.length);
  const { status, reasons, figures, checks, errors, errorRate, diagnosis } = decide({
    tallies,
    targets: skipped ? {} : profile.targets,
    others: othersOf(measured, ceiling, waits),
    isBroken: unsafe > 0 || (died.length > 0 && !isRunningCluster),
    gaps:
      isIncomplete && (isRunningCluster || died.length === 0)
        ? [`only ${measured.length} of ${Math.max(planned, runs.length)} runs were completed`]
        : [],
    diagnose: (missed) => diagnosisOf(measured, tallies, missed, profile),
  });
  const isSlow =
    reasons.length === 0 && checks.some(({ met }) => !met) && !(diagnosis && isOfLoad(diagnosis));
  const saturation = isSlow ? saturationOf(measured, profile.rate, cores) : undefined;
  const steal = median(measured.map((run) => run.steal ?? 0));
  const isReduced = sum(tallies.map((tally) => tally.skipped - TOLERANCE * profile.rate * tally.seconds)) > 0;
  const byRun = tallies.map((tally) => ({
    ...decide({ tallies: [tally], targets: {} }).figures!,
    run: tally.run,
    share: achievedShareOf([tally]),
  }));
  return {
    ...{ profile: profile.name, figures, ceiling, byRun, outliers: outliersOf(byRun), checks, died },
    ...{ errors, errorRate, unsafe },
    reasons: skipped ? [] : reasons,
    met: status === 'met',
    // Ops that found no free client in time only show that the machine is slow.
    worked:
      runs.length > 0 &&
      died.length + unsafe === 0 &&
      measured.every(({ result }) => errorsOf(result) === result.unsent),
    ...(waits && (waits.canWait || checks.some(isOfGrants)) && { waits }),
    ...(saturation && { saturation }),
    ...(isSlow && steal >= NOTABLE_STEAL && { steal }),
    ...(diagnosis && { diagnosis }),
    ...(status === 'inconclusive' && !skipped && { inconclusive: true }),
    ...(isReduced && { askedRate: profile.rate }),
    ...(skipped && { skipped }),
  };
}

export function isOfGrants({ target }: Check): boolean {
  return Object.hasOwn(GRANT_TARGETS, target);
}

function tallyOfRun({ run, result }: Measurement, { rate, seconds }: Profile): Tally & { run: number } {
  return { ...tallyOf(result, rate * seconds), run };
}

/** Diagnoses the run that did worst. */
function diagnosisOf(
  runs: readonly Measurement[],
  tallies: readonly Tally[],
  missed: readonly Check[],
  { targets }: Profile,
): Diagnosis | undefined {
  const has = (name: string): boolean => missed.some(({ target }) => target === name);
  const badness = tallies.map((tally, i) => {
    if (has('errorRate')) return tally.errors;
    if (has('achieved')) return -achievedShareOf([tally]) || 0;
    return (missed.every(isOfGrants) && waitsOf([runs[i].result])?.waitedSeconds) || tally.latency.p95Ms;
  });
  const worst = badness.indexOf(Math.max(...badness));
  const run = runs[worst];
  if (run === undefined) return undefined;
  const bounds = missed.flatMap(({ target, bound }) =>
    target.endsWith('Ms') && target !== 'auditLagMs' ? bound : [],
  );
  const others = diagnose(
    run.result,
    bounds.length > 0 ? Math.min(...bounds) : (targets.p95Ms ?? targets.p99Ms),
  );
  const diagnosis = withContention(others, run.result, { missed, tally: tallies[worst] });
  // For servers that share their machine with the load, `saturationOf` sees all the cores.
  return run.footprint === undefined || isOfLoad(diagnosis) ? diagnosis : undefined;
}

function outliersOf(runs: readonly RunFigures[]): string[] {
  return runs.flatMap(({ run, share, p95Ms }) => {
    const others = runs.filter((other) => other.run !== run);
    const [usualShare, usualMs] = [
      median(others.map((one) => one.share)),
      median(others.map((one) => one.p95Ms)),
    ];
    const differences = [
      share < usualShare - 2 * TOLERANCE && `it achieved ${percent(share)} instead of ${percent(usualShare)}`,
      p95Ms > Math.max(OUTLIER_FACTOR * usualMs, usualMs + OUTLIER_MS) &&
        `its P95 was ${digits(p95Ms)} ms instead of ${digits(usualMs)} ms`,
    ].filter((text) => text !== false);
    return differences.length === 0
      ? []
      : `run ${run} differs much from the others: ${differences.join(', and ')}`;
  });
}

function othersOf(
  runs: readonly Measurement[],
  ceiling: Figures | undefined,
  waits: Waits | undefined,
): Measured {
  const ofOps = (...labels: string[]): Latency | undefined =>
    pooled(runs.flatMap(({ result }) => labels.flatMap((label) => result.byOp[label] ?? [])));
  const all = pooled(runs.map(({ result }) => result.latency));
  const handOff = pooled(runs.map(({ result }) => result.handOff));
  const cached = ofOps('cached', 'cached, other owner');
  // If the driver did not know the owners, it could not separate forwarded reads, so use all strong reads.
  const strong = ofOps('get, other owner') ?? ofOps('get');
  const lags = runs.flatMap(({ auditLagMs }) => auditLagMs ?? []);
  return {
    grantP50Ms: waits?.grantP50Ms ?? undefined,
    grantP95Ms: waits?.grantP95Ms ?? undefined,
    grantP99Ms: waits?.grantP99Ms ?? undefined,
    handOffP50Ms: handOff?.p50Ms,
    handOffP95Ms: handOff?.p95Ms,
    overCeilingP50Ms: all && ceiling && all.p50Ms - ceiling.p50Ms,
    cachedP50Ms: cached?.p50Ms,
    strongOverCached: strong && cached && strong.p50Ms / cached.p50Ms,
    cacheHits: cacheHitsOf(runs),
    auditLagMs: lags.length === 0 ? undefined : Math.max(...lags),
  };
}

/** Undefined if no op has a latency. */
function pooled(latencies: readonly Latency[]): Latency | undefined {
  const all = mergeLatencies(latencies);
  return all.count === 0 ? undefined : all;
}

/** Each run counts by its number of cached reads. */
function cacheHitsOf(runs: readonly Measurement[]): number {
  const counted = runs.flatMap(({ counters, result: { byOp } }) => {
    const reads = (byOp['cached']?.count ?? 0) + (byOp['cached, other owner']?.count ?? 0);
    return counters?.cacheHits === undefined ? [] : { reads, hits: reads * counters.cacheHits };
  });
  return sum(counted.map(({ hits }) => hits)) / sum(counted.map(({ reads }) => reads));
}

/** All runs of a ceiling are equally long. */
function ceilingOf(runs: readonly CeilingMeasurement[]): Figures | undefined {
  if (runs.length === 0) return undefined;
  const meanOf = (rate: 'offered' | 'achieved'): number =>
    sum(runs.map(({ result }) => result[rate])) / runs.length;
  const latency = mergeLatencies(runs.map(({ result }) => result.latency));
  return {
    runs: runs.length,
    offered: meanOf('offered'),
    achieved: meanOf('achieved'),
    ...percentilesOf(latency),
  };
}
