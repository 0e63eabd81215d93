/**
 * The one rule behind every verdict, of `slo`, `load`, a step and a merge: count every op that was due, in every
 * run and from every driver, against the load that the user asked for. Pure.
 *
 *   a safety violation, or a server of the gate died     missed
 *   another load was delivered, or a run is missing      inconclusive
 *   a target was missed                                  missed, or inconclusive if the driver was the limit
 *   otherwise                                            met
 */
import { type Diagnosis, isOfLoad } from '../diagnosis/limit.ts';
import { percent, whole } from '../report/text.ts';
import { type Latency, mergeLatencies } from '../results/latency.ts';
import { sum } from '../results/statistics.ts';
import type { Tally } from '../results/tally.ts';
import type { TargetName, Targets } from '../slo/config.ts';
import { deliveryOf, TOLERANCE } from './delivery.ts';

export type Status = 'met' | 'missed' | 'inconclusive';
export type Measured = Readonly<Partial<Record<TargetName, number | undefined>>>;

export interface Evidence {
  /** One for each run, with all drivers added up. */
  readonly tallies: readonly (Tally & { readonly run?: number })[];
  readonly targets: Targets;
  /** The values of the targets that a tally has no counts for. */
  readonly others?: Measured;
  /** Whether there was a failure that no target allows. */
  readonly isBroken?: boolean;
  /** Why a part of the planned load has no tally. */
  readonly gaps?: readonly string[];
  /** Explains the missed targets. */
  readonly diagnose?: (missed: readonly Check[]) => Diagnosis | undefined;
}

/** The rates of all runs together, in ops/s, and the percentiles of all their ops. */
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
  readonly bound: number;
  /** Undefined if there was nothing to measure. */
  readonly measured: number | undefined;
  readonly met: boolean;
}

export interface Decision {
  readonly status: Status;
  /** Why the runs cannot be judged. If only the driver was too slow, `diagnosis` says so instead. */
  readonly reasons: readonly string[];
  readonly figures: Figures | undefined;
  readonly checks: readonly Check[];
  /** Errors among the ops that were due in the measured time, over all runs. */
  readonly errors: number;
  readonly errorRate: number;
  readonly diagnosis?: Diagnosis;
}

export function decide({ tallies, targets, others, isBroken, gaps = [], diagnose }: Evidence): Decision {
  const total = (field: 'errors' | 'offered' | 'unsent'): number => sum(tallies.map((tally) => tally[field]));
  const errorRate = total('errors') / Math.max(1, total('offered'));
  const latency = mergeLatencies(tallies.map((tally) => tally.latency));
  const checks = checksOf(targets, {
    achieved: achievedShareOf(tallies),
    errorRate: total('offered') === 0 ? undefined : errorRate,
    ...(latency.count > 0
      ? percentilesOf(latency)
      : { p50Ms: undefined, p95Ms: undefined, p99Ms: undefined }),
    ...others,
  });
  const missed = checks.filter(({ met }) => !met);
  const reasons = [...gaps, ...deviationsOf(tallies)];
  if (reasons.length === 0 && missed.length === 0) {
    // Percentiles and loose targets say nothing about the ops that never reached a server, or failed there.
    if (total('offered') === 0) reasons.push('no op was due in the measured time');
    else if (total('unsent') > TOLERANCE * total('offered'))
      reasons.push(`${whole(total('unsent'))} ops were never sent, because no client was free`);
    else if (errorRate > TOLERANCE && (targets.achieved ?? targets.errorRate) === undefined)
      reasons.push(`${percent(errorRate)} of the ops failed, and no target says how many may`);
  }
  const found = missed.length > 0 ? diagnose?.(missed) : undefined;
  // Another load has other limits, but its rejections and hot locks are still worth knowing.
  const diagnosis = found && (reasons.length === 0 || isOfLoad(found)) ? found : undefined;
  const isUnclear = reasons.length > 0 || diagnosis?.limit === 'driver';
  return {
    status: isBroken ? 'missed' : isUnclear ? 'inconclusive' : missed.length > 0 ? 'missed' : 'met',
    reasons,
    figures: tallies.length === 0 ? undefined : figuresOf(tallies, latency),
    checks,
    errors: total('errors'),
    errorRate,
    ...(diagnosis && { diagnosis }),
  };
}

/** The share of the due ops that succeeded in time. Expected rejections count on neither side. */
export function achievedShareOf(tallies: readonly Tally[]): number {
  const achievable = sum(tallies.map((tally) => deliveryOf(tally).due - tally.rejected));
  return sum(tallies.map(({ achieved }) => achieved)) / achievable;
}

/** Whether the target is a lower bound. */
export function isLeast(target: TargetName): boolean {
  return target === 'achieved' || target === 'strongOverCached' || target === 'cacheHits';
}

export function percentilesOf({ p50Ms, p95Ms, p99Ms }: Latency): Pick<Latency, 'p50Ms' | 'p95Ms' | 'p99Ms'> {
  return { p50Ms, p95Ms, p99Ms };
}

function figuresOf(tallies: readonly Tally[], latency: Latency): Figures {
  const seconds = sum(tallies.map((tally) => tally.seconds));
  return {
    runs: tallies.length,
    offered: sum(tallies.map((tally) => deliveryOf(tally).offered)) / seconds,
    achieved: sum(tallies.map(({ achieved }) => achieved)) / seconds,
    ...percentilesOf(latency),
  };
}

/** Runs that deviate in the same way share one line. */
function deviationsOf(tallies: Evidence['tallies']): string[] {
  const runsOf = new Map<string, (number | undefined)[]>();
  for (const tally of tallies) {
    const { deviation } = deliveryOf(tally);
    if (deviation !== undefined) runsOf.set(deviation, [...(runsOf.get(deviation) ?? []), tally.run]);
  }
  return [...runsOf].map(([text, runs]) =>
    runs.length === tallies.length ? text : `in run ${runs.join(' and ')}, ${text}`,
  );
}

function checksOf(targets: Targets, measured: Measured): Check[] {
  const names = new Set([...Object.keys(measured), ...Object.keys(targets)] as TargetName[]);
  return [...names].flatMap((target) => {
    const bound = targets[target];
    if (bound === undefined) return [];
    const value = Number.isFinite(measured[target]) ? measured[target] : undefined;
    const met = value !== undefined && (isLeast(target) ? value >= bound : value <= bound);
    return [{ target, bound, measured: value, met }];
  });
}
