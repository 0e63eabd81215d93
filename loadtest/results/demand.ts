/** What a run should deliver besides its rate. The driver works it out before it sends, and stores it in the result. */
import { sum } from './statistics.ts';

/** Counts or shares by kind of op, such as `acquire`. */
export type ByKind = Readonly<Record<string, number>>;

/** The lock that the waiting acquires of a workload keep busiest. */
export interface HotLock {
  /** Its acquires for each op of the whole load. */
  readonly acquiresPerOp: number;
  /** The mean hold time of a grant, and the calls that follow the grant, including the release. */
  readonly holdMs: number;
  readonly roundTrips: number;
  readonly permits: number;
  /** The part of the mix that has declared its name, counted from 1. */
  readonly part?: number;
}

export interface Demand {
  /** Each kind's share of the ops. */
  readonly shares: ByKind;
  /** By how many ops a count can differ from rate × time, because ops arrive in whole cycles and frames. */
  readonly slack: ByKind;
  /** The most ops that are never sent because one earlier op of their cycle failed. */
  readonly followers: number;
  /** The hold times of the longest cycle, added up. The load reaches its rate only after this time. */
  readonly cycleSeconds: number;
  readonly warmupSeconds: number;
  /** The rate at which hold times alone keep every client busy; undefined without hold times. */
  readonly rateMax?: number | undefined;
  /** The ops of a closed loop that no client is left for. */
  readonly inFlightMissing: number;
  /** Undefined if no acquire waits for its turn, and in the results of earlier versions. */
  readonly hottest?: HotLock | undefined;
}

/** The most grants per second that the lock allows. */
export function grantsPerSecond({ holdMs, roundTrips, permits }: HotLock, roundTripMs: number): number {
  return (1000 * permits) / (holdMs + roundTrips * roundTripMs);
}

export function addCounts(parts: readonly ByKind[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const [kind, count] of parts.flatMap((part) => Object.entries(part)))
    counts[kind] = (counts[kind] ?? 0) + count;
  return counts;
}

/** The demand of drivers that share a load. */
export function mergeDemands(all: readonly Demand[]): Demand {
  const [{ hottest }] = all;
  return {
    shares: all[0].shares,
    slack: addCounts(all.map(({ slack }) => slack)),
    followers: Math.max(...all.map(({ followers }) => followers)),
    cycleSeconds: Math.max(...all.map(({ cycleSeconds }) => cycleSeconds)),
    warmupSeconds: Math.min(...all.map(({ warmupSeconds }) => warmupSeconds)),
    rateMax: all[0].rateMax && sum(all.map(({ rateMax = 0 }) => rateMax)),
    inFlightMissing: sum(all.map(({ inFlightMissing }) => inFlightMissing)),
    // Each driver has its own names.
    hottest: hottest && { ...hottest, acquiresPerOp: hottest.acquiresPerOp / all.length },
  };
}
