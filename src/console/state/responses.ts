/** The parts of the service's responses that the console shows (docs/reference/api.md). */
import type { Session, StateHolder as Holder, Waiter } from '../../protocol/claim-fields.ts';

export type { Holder, Session };

export interface LockState {
  readonly name: string;
  readonly held: boolean;
  readonly mode?: string;
  readonly limit?: number;
  readonly holders: readonly Holder[];
  readonly queueLength: number;
  /** How long the oldest claim has been held. */
  readonly heldMs?: number;
  /** The time of the grant is unknown, so `heldMs` is a lower bound. */
  readonly heldAtLeast?: boolean;
  /** The first waiters in the queue. */
  readonly waiters?: readonly (Waiter & { readonly waitedAtLeast?: boolean })[];
  /** Only in listings. By fencing token: the owner of a holder's session. */
  readonly sessionOwners?: Readonly<Record<number, string>>;
  readonly delayEndsInMs?: number;
}

export interface LockList {
  readonly locks: readonly LockState[];
  readonly nextCursor?: string | undefined;
}

export interface LockEvent {
  readonly id: string;
  readonly time: string;
  readonly event: string;
  readonly owner?: string;
  readonly principal?: string;
  readonly fencingToken?: number;
  readonly heldMs?: number;
  readonly firing?: string;
  readonly by?: string;
  readonly why?: string;
}

export interface Firing {
  readonly key: string;
  readonly outcome: 'running' | 'succeeded' | 'failed' | 'lost';
  readonly skipped: boolean;
  /** The owner and the times are those of the latest attempt, or of the skip if there was no attempt. */
  readonly owner: string;
  readonly startedAt: string;
  readonly endedAt: string | null;
  readonly attempts: number;
}

export interface Job {
  readonly name: string;
  readonly last: Firing;
}

export interface StoreSize {
  readonly bytes: number;
  readonly bytesInUse: number;
  /** 0 if the quota is unknown or unlimited. */
  readonly quotaBytes: number;
  readonly noSpace: boolean;
}

/** What one process reports about one shard. */
export interface ShardActivity {
  readonly name: string;
  readonly up: boolean;
  readonly held: number;
  readonly waiters: number;
  readonly commits: readonly number[];
  readonly commitsTooLarge: number;
  readonly failingTasks: readonly string[];
  readonly leaderAway: boolean;
  readonly size?: StoreSize | undefined;
}

/** Counts since the start of the process. A counter that is absent is 0. */
export interface Counters {
  readonly atMs: number;
  readonly ops?: Readonly<Record<string, number>>;
  readonly errors?: Readonly<Record<string, number>>;
  /** The histogram of the ops that never wait for a lock. */
  readonly latencies?: readonly number[];
  readonly acquires?: number;
  readonly contended?: number;
  readonly shards?: readonly ShardActivity[];
  readonly cache?: { readonly up: boolean; readonly wrong: number } | undefined;
}

export interface Activity extends Counters {
  readonly process: string;
  readonly ops: Readonly<Record<string, number>>;
  readonly errors: Readonly<Record<string, number>>;
  readonly latencies: readonly number[];
  readonly shards: readonly ShardActivity[];
  readonly durations: { readonly boundsMs: readonly number[]; readonly counts: readonly number[] };
  readonly held: number;
  readonly waiters: number;
  /** The callers that were shed most recently, heaviest first. */
  readonly shed?: readonly { readonly principal: string; readonly address: string }[];
  /** At a `ratio` of 1, requests that add state are rejected. `shard` is empty for memory. */
  readonly space?: readonly {
    readonly resource: string;
    readonly shard: string;
    readonly ratio: number;
    readonly isFull: boolean;
  }[];
  readonly auditStuck?: readonly string[];
  readonly auditLagMs?: Readonly<Record<string, number>>;
  /** The counters at the start of each alert window, by its length in ms. */
  readonly earlier: Readonly<Record<number, Counters>>;
}

/** Rates per second, except for `held` and `waiters`. Histograms leave out trailing zeros. */
export interface HistoryStep {
  readonly time: number;
  readonly requests: number;
  readonly faults: number;
  readonly rejected: number;
  readonly held: number;
  readonly waiters: number;
  readonly latencies: readonly number[];
  readonly commits: readonly number[];
}

export interface ActivityHistory {
  readonly from: number;
  readonly to: number;
  readonly stepMs: number;
  readonly boundsMs: readonly number[];
  readonly steps: readonly HistoryStep[];
  readonly missing: readonly string[];
}

export interface ShardsStatus {
  readonly version: number;
  readonly at: string;
  readonly by: string;
  readonly paused: boolean;
  readonly movesPerSecond: number;
  readonly slotsToMove: number;
  readonly slotsInChange: number;
  readonly obstacles: readonly string[];
}

export interface ClusterActivity {
  readonly processes: readonly Activity[];
  /** The ids of the processes that did not respond. */
  readonly missing: readonly string[];
}

export interface Owner {
  readonly process?: string;
  readonly address?: string;
  readonly state: string;
  readonly slots: number;
}

export interface Shard {
  readonly name: string;
  readonly engine: string;
  readonly weight: number;
  readonly state: 'up' | 'degraded' | 'down' | 'unknown';
  readonly detail?: string;
  readonly slots: number;
  readonly owners: readonly Owner[];
}

export interface Process {
  readonly id: string;
  readonly address: string;
  readonly version: string;
  readonly self: boolean;
  readonly link?: string;
  readonly linkDetail?: string;
}

export interface Cluster {
  readonly process: { readonly id: string; readonly address: string };
  /** The owners. */
  readonly processes: readonly Process[];
  readonly gateways: readonly Pick<Process, 'id' | 'address' | 'version'>[];
  readonly slots: number;
  readonly shards: readonly Shard[];
  /** Slots that have had no owner for longer than a failover takes. */
  readonly unowned: readonly { readonly slots: number; readonly forMs: number; readonly detail: string }[];
}

export interface Key {
  readonly id: string;
  readonly principal: string;
  readonly prefixes?: readonly string[];
  readonly rights: readonly string[];
  readonly created?: string;
  readonly expires?: string;
}

export interface Quota {
  readonly of: 'principal' | 'namespace';
  readonly locks?: number;
  readonly waiters?: number;
  readonly sessions?: number;
  readonly sockets?: number;
}

export interface Caller {
  readonly principal: string;
  readonly namespace: string;
  readonly prefixes?: readonly string[];
  readonly rights: readonly string[];
  readonly expires?: string;
  readonly requestsPerSecond?: number;
  readonly burst?: number;
  readonly quotas: readonly Quota[];
  /** False if the service runs without keys, so that every caller has full access. */
  readonly needsKey: boolean;
  readonly keys?: readonly Key[];
}

export interface BusyLock {
  readonly name: string;
  /** How many acquires had to wait or were rejected, and how many were granted, in the last `windowMs`. */
  readonly waited: number;
  readonly taken: number;
  readonly heldMs: number;
  readonly heldAtLeast?: boolean;
  readonly queueLength: number;
  readonly holders: readonly Holder[];
}

export interface Top {
  readonly windowMs: number;
  readonly locks: readonly BusyLock[];
  readonly missing: readonly string[];
}

export interface TopHistory {
  readonly stepMs: number;
  readonly from: number;
  readonly locks: readonly { readonly name: string; readonly counts: readonly number[] }[];
  readonly missing: readonly string[];
}
