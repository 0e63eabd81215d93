/** The totals that activity.ts reads. They are part of `/v1/activity`, so the console and the commands use them too. */

export interface StoreSize {
  readonly bytes: number;
  readonly bytesInUse: number;
  /** 0 if the quota is unknown or unlimited. */
  readonly quotaBytes: number;
  readonly noSpace: boolean;
}

/** The use of a resource as a multiple of its watermark, and whether ops that add state are rejected. */
export interface SpaceUse {
  readonly ratio: number;
  readonly isFull: boolean;
}

export interface ResourceUse extends SpaceUse {
  readonly resource: 'memory' | 'disk' | 'etcd_quota';
  /** Empty for memory. */
  readonly shard: string;
}

export interface Activity {
  /** Successful responses, by op. */
  readonly ops: Readonly<Record<string, number>>;
  /** Error responses, by code. */
  readonly errors: Readonly<Record<string, number>>;
  /** Non-cumulative histogram of response times. The last count is for responses slower than every bound. */
  readonly durations: { readonly boundsMs: readonly number[]; readonly counts: readonly number[] };
  /** Current claims and waiters in the slots that this process owns. */
  readonly held: number;
  readonly waiters: number;
  /** The longest of their waits, without standbys. */
  readonly oldestWaitMs: number;
  /** Like `durations.counts`, for the ops that never wait for a lock. */
  readonly latencies: readonly number[];
  /** Responses to acquires, and how many of these acquires found their lock held. */
  readonly acquires: number;
  readonly contended: number;
  readonly shards: readonly ShardActivity[];
  readonly space: readonly ResourceUse[];
  /** `wrong` counts the cached reads that failed their check. Undefined without Redis. */
  readonly cache?: { readonly up: boolean; readonly wrong: number } | undefined;
  /** The stages of the audit trail that are failing now. */
  readonly auditStuck: readonly string[];
  /** By reader of the audit trail: how far it is behind. */
  readonly auditLagMs: Readonly<Record<string, number>>;
}

export interface ShardActivity {
  readonly name: string;
  readonly up: boolean;
  readonly held: number;
  readonly waiters: number;
  /** Like `durations.counts`, for commits. */
  readonly commits: readonly number[];
  readonly commitsTooLarge: number;
  readonly failingTasks: readonly string[];
  readonly leaderAway: boolean;
  readonly size?: StoreSize | undefined;
}
