/** What the gate records about each run. All of it is written to slo.json. */
import type { ProcessCpu } from '../cpu.ts';
import type { LoadResult } from '../results/result.ts';
import type { Profile } from './config.ts';

/** Disk and memory usage. */
export interface Footprint {
  readonly databaseBytes: number;
  readonly logBytes: number;
  readonly etcdMemoryBytes: number;
  /** Holdfast's peak resident memory; undefined for a ceiling run. */
  readonly holdfastMemoryBytes?: number;
}

/** Read from the servers' metrics. They cover the warm-up and the measured time. */
export interface Counters {
  readonly commitsPerSecond: number;
  /** Mean fsync duration of etcd's write-ahead log. */
  readonly fsyncMs: number;
  /** Garbage collections on Holdfast's main thread: their number and total pause time. */
  readonly collections: number;
  readonly collectionMs: number;
  /** The share of cached reads served without querying the owner; undefined without Redis. */
  readonly cacheHits?: number;
}

interface RunOf {
  /** Counts from 1. */
  readonly run: number;
  readonly startedAt: string;
  /** The share of steal time. Absent if the run died, and in the results of earlier versions. */
  readonly steal?: number;
}

export interface Failure extends RunOf {
  readonly failure: string;
}

export interface Measurement extends RunOf {
  readonly failure?: undefined;
  readonly result: LoadResult;
  readonly cpu: Readonly<Record<string, ProcessCpu>>;
  /** A run on somebody else's servers has neither, and its `cpu` is empty. */
  readonly footprint?: Footprint;
  readonly counters?: Counters;
  /** How far the audit trail was behind at the end; undefined without one. */
  readonly auditLagMs?: number;
}

type Recorded = 'offered' | 'achieved' | 'latency' | 'sendLag' | 'cpuSeconds' | 'fromWallMs' | 'toWallMs';

export interface CeilingResult extends Pick<LoadResult, Recorded> {
  readonly commitsPerSecond: number;
  readonly bytesPerEntry: number;
}

export interface CeilingMeasurement extends RunOf {
  readonly failure?: undefined;
  readonly result: CeilingResult;
  readonly cpu: Readonly<Record<string, ProcessCpu>>;
  readonly footprint: Footprint;
}

/** All runs of a profile. */
export interface ProfileRuns {
  readonly profile: Profile;
  /** Why the profile could not run. */
  readonly skipped?: string | undefined;
  readonly runs: readonly (Measurement | Failure)[];
  readonly ceilings: readonly (CeilingMeasurement | Failure)[];
}

export function isMeasured<T extends Measurement | CeilingMeasurement>(run: T | Failure): run is T {
  return run.failure === undefined;
}
