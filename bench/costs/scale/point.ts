/** The points of a dimension, and the samples that measuring them produces. */
import type { CoresByPart, LoadFigures } from '../../load/load.ts';
import type { Memory, Setup } from '../../system/system.ts';
import type { ThreadUse } from '../../system/threads.ts';

/** Consecutive points of a dimension with the same system reuse the running servers. */
export type System = Setup & Readonly<Record<'shards' | 'processes' | 'lanes' | 'distanceMs', number>>;

export interface Load {
  /** A built-in workload of the load driver. */
  readonly workload: string;
  /** The Zipf exponent: the n-th name is requested n^−zipf times as often as the first. 0 is uniform. */
  readonly zipf?: number;
  readonly rate: number;
  readonly sockets: number;
  readonly opsPerFrame: number;
  readonly names: number;
  /** Who owns the names that are sent to a process: that process, other processes, or any process. */
  readonly owner: 'own' | 'others' | 'any';
}

interface PointBase {
  /** The position on the dimension's axis. */
  readonly x: number;
  /** Points with the same series are joined in the plot. */
  readonly series: string;
  readonly system: System;
  /**
   * The points of a group are interleaved only with each other. Their systems keep running meanwhile, so that
   * each needs only one long warm-up.
   */
  readonly group?: string;
}

/** A point that is measured under open-model load. */
export interface LoadPoint extends PointBase {
  readonly kind: 'load';
  readonly load: Load;
  /** The number of other locks that stay held throughout. */
  readonly held?: number;
}

/** A point with open sockets but no requests. */
export interface IdlePoint extends PointBase {
  readonly kind: 'idle';
  readonly sockets: number;
}

/** A point at which clients queue for one lock and each holds it briefly. */
export interface QueuePoint extends PointBase {
  readonly kind: 'queue';
  readonly waiters: number;
  readonly holdMs: number;
}

export type Point = LoadPoint | IdlePoint | QueuePoint;

export interface Settings {
  /** Measured time of a point, s. */
  readonly seconds: number;
  readonly warmupSeconds: number;
  /** A smoke test with few points and low rates. */
  readonly isQuick: boolean;
  /** The largest number of held names. */
  readonly heldMax: number;
}

export interface Dimension {
  readonly name: string;
  readonly title: string;
  /** What its points have in common, for the report. */
  readonly about: string;
  readonly axis: { readonly label: string; readonly isLog: boolean };
  points(settings: Settings): Point[];
}

interface SampleBase {
  readonly dimension: string;
  readonly run: number;
  readonly memory: Memory;
  readonly cores: CoresByPart;
}

export interface LoadSample extends SampleBase, LoadFigures {
  readonly point: LoadPoint;
  /** The measured delay added on the way to etcd; 0 if there is none. */
  readonly distanceMs: number;
  /** The limit on commits in flight in the measured version. Absent for versions that had only one. */
  readonly depthMax?: number;
}

export interface IdleSample extends SampleBase {
  readonly point: IdlePoint;
  /** The threads of one process, busiest first. */
  readonly threads: readonly ThreadUse[];
  /** Resident bytes of one process before its sockets were opened. */
  readonly before: number;
}

export interface QueueSample extends SampleBase {
  readonly point: QueuePoint;
  readonly handOffsPerSecond: number;
  /** The time from sending a release to receiving the next grant. */
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly isInOrder: boolean;
  /** Clients that never got the lock or held it at the same time as another client. */
  readonly failed: number;
}

export type Sample = LoadSample | IdleSample | QueueSample;

export function isLoadSample(sample: Sample): sample is LoadSample {
  return sample.point.kind === 'load';
}

export function isIdleSample(sample: Sample): sample is IdleSample {
  return sample.point.kind === 'idle';
}

export function isQueueSample(sample: Sample): sample is QueueSample {
  return sample.point.kind === 'queue';
}
