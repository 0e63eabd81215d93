/** The points of a dimension, and the samples that measuring them produces. */
import type { LoadFigures } from '../../load/load.ts';
import type { Setup } from '../../system/system.ts';

/** Consecutive points of a dimension with the same system reuse the running servers. */
export type System = Setup & Readonly<Record<'shards' | 'processes' | 'lanes' | 'distanceMs', number>>;

export interface Load {
  /** A built-in workload of the load driver. */
  readonly workload: string;
  /** The Zipf exponent: the n-th name is requested n^−zipf times as often as the first. 0 is uniform. */
  readonly zipf?: number;
  /** This many clients queue for the names without pause, instead of arriving at the rate. */
  readonly waiters?: number;
  readonly rate: number;
  readonly sockets: number;
  readonly opsPerFrame: number;
  readonly names: number;
  /** Who owns the names that are sent to a process: that process, other processes, or any process. */
  readonly owner: 'own' | 'others' | 'any';
}

export interface Point {
  /** The position on the dimension's axis. */
  readonly x: number;
  /** Points with the same series are joined in the plot. */
  readonly series: string;
  readonly system: System;
  readonly load: Load;
  /** The number of other locks that stay held throughout. */
  readonly held?: number;
  /**
   * The points of a group are interleaved only with each other. Their systems keep running meanwhile, so that
   * each needs only one long warm-up.
   */
  readonly group?: string;
}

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

export interface Sample extends LoadFigures {
  readonly dimension: string;
  readonly run: number;
  readonly point: Point;
  /** The measured delay added on the way to etcd; 0 if there is none. */
  readonly distanceMs: number;
  /** The limit on commits in flight in the measured version. Absent for versions that had only one. */
  readonly depthMax?: number;
}
