/**
 * The types of the HTTP responses (docs/reference/api.md), for the server, the console and the commands. A response
 * that has a schema in openapi/ gets its type from there. Reports have none, and are declared here.
 */
import type * as z from 'zod';
import type { Activity } from '../platform/metrics/activity-fields.ts';
import type * as jobs from './openapi/job-schemas.ts';
import type * as keys from './openapi/key-schemas.ts';
import type * as schemas from './openapi/schemas.ts';
import type * as waits from './openapi/wait-schemas.ts';

type Frozen<T> = T extends object ? { readonly [Key in keyof T]: Frozen<T[Key]> } : T;
type Body<Schema> = Frozen<z.infer<Schema>>;

export type LockState = Body<typeof schemas.lockState>;
export type LockHolder = LockState['holders'][number];
export type LockList = Body<typeof schemas.lockList>;
export type Top = Body<typeof schemas.topLocks>;
export type BusyLock = Top['locks'][number];
export type TopHistory = Body<typeof schemas.topHistory>;
export type Waits = Body<typeof waits.waits>;
export type WaitedLock = Waits['locks'][number];
export type Cancelled = Body<typeof waits.cancelled>;
export type Cycle = Body<typeof waits.cycle>;

export type JobFirings = Body<typeof jobs.job>;
export type JobList = Body<typeof jobs.jobList>;
export type Job = JobList['jobs'][number];
export type Firing = Job['last'];

export type Key = Body<typeof keys.listedKey>;
export type KeyList = Body<typeof keys.keyList>;
export type KeyChange = Body<typeof keys.keyChange>;
export type KeyRevoked = Body<typeof keys.keyRevoked>;

export type ShardsStatus = Body<typeof schemas.shardsStatus>;
export type ShardReport = ShardsStatus['shards'][number];
export type ShardsPlanned = Body<typeof schemas.shardsPlanned>;
export type ShardRestored = Body<typeof schemas.shardRestored>;
/** Slots that have had no owner for longer than a failover takes. */
export type Unowned = ShardsStatus['unowned'][number];

// ---- /v1/locks/{name}/history and /v1/audit

/** The fields of an audit event that people are shown. audit/event.ts has the schema of the whole event. */
export interface ShownEvent {
  readonly time: string;
  readonly event: string;
  readonly number: number;
  readonly lock?: string;
  readonly fencingToken?: number;
  /** Absent for an exclusive claim. */
  readonly mode?: string | undefined;
  readonly limit?: number | undefined;
  /** Absent for a single permit. */
  readonly permits?: number | undefined;
  readonly owner?: string | undefined;
  readonly principal?: string | undefined;
  readonly address?: string;
  readonly ttlMs?: number;
  readonly heldMs?: number;
  readonly by?: string;
  readonly firing?: string;
  readonly why?: string;
}

export interface Events extends Omit<Body<typeof schemas.events>, 'events'> {
  readonly events: readonly (ShownEvent & { readonly id: string })[];
}

// ---- /v1/caller

export interface Quota {
  readonly of: 'principal' | 'namespace';
  readonly locks?: number | undefined;
  readonly waiters?: number | undefined;
  readonly sessions?: number | undefined;
  readonly sockets?: number | undefined;
}

/** The schema allows more fields. `needsKey` is false if the service has no keys, so that anybody has full access. */
export interface Caller extends Body<z.ZodObject<typeof schemas.caller.shape>> {
  readonly requestsPerSecond?: number;
  readonly burst?: number;
  readonly quotas: readonly Quota[];
  readonly keys?: readonly Key[];
}

// ---- /v1/cluster

/** A worker with slots in a shard. */
export interface Owner {
  readonly process?: string | undefined;
  readonly address?: string | undefined;
  /** The number of the worker. */
  readonly lane: number;
  readonly state: string;
  readonly slots: number;
  /** The process that has a current copy of these slots. */
  readonly standby: string | null;
}

export interface Shard extends Pick<ShardReport, 'name' | 'engine' | 'weight' | 'slots' | 'detail'> {
  readonly state: 'up' | 'degraded' | 'down' | 'unknown';
  readonly owners: readonly Owner[];
}

export interface ProcessName {
  readonly id: string;
  readonly address: string;
  readonly version: string;
  readonly commit?: string | undefined;
  readonly region?: string | undefined;
}

/** An owner whose terms ended without a clean stop. */
export interface LostProcess extends Omit<ProcessName, 'commit'> {
  /** When the responding process noticed that, in ISO 8601. */
  readonly at: string;
}

export interface Process extends ProcessName {
  readonly self: boolean;
  readonly link?: string;
  readonly linkDetail?: string | undefined;
}

export interface Gateway extends ProcessName {
  /** `serving`, `leaving`, `cut_off`, `unreachable` or `unknown`. */
  readonly state: string;
}

/** Something that an operator should know. api/health/problems.ts has the codes. */
export interface ClusterProblem {
  readonly code: string;
  readonly severity: 'bad' | 'notice';
  /** The address or shard that it concerns, or `cluster`. No two problems have the same code and subject. */
  readonly subject: string;
  readonly message: string;
}

/** What the owners still have to do after a start, a stop or a failure. */
export interface Pending {
  /** Slots without a living owner. */
  takeovers: number;
  /** Slots whose owner will hand them over. */
  handovers: number;
  /** By process: the slots that it would take over, and has no current copy of. */
  readonly copies: Record<string, number>;
  /** By process: its state, unless that is `serving`. */
  readonly states: Record<string, string>;
}

export interface Cluster {
  readonly process: ProcessName & { readonly role: 'gateway' | 'owner'; readonly lanes: number };
  /** The owners. */
  readonly processes: readonly Process[];
  /** Oldest first. */
  readonly lost: readonly LostProcess[];
  readonly gateways: readonly Gateway[];
  /** Why the list of gateways may be incomplete. */
  readonly gatewaysDetail?: string;
  readonly slots: number;
  readonly shards: readonly Shard[];
  readonly unowned: readonly Unowned[];
  readonly pending: Pending;
  readonly upgrade: { readonly final: boolean; readonly detail?: string | undefined };
  readonly cutOff?: string | undefined;
  /** Those that this process uses. */
  readonly certificates: readonly { readonly name: string; readonly expiresAt: string }[];
  /** The bad ones first. */
  readonly problems: readonly ClusterProblem[];
}

// ---- /v1/activity

/** Counts since the start of the process. A counter that is absent is 0. */
export interface Counters extends Partial<Activity> {
  readonly atMs: number;
}

export interface ProcessActivity extends Activity {
  readonly atMs: number;
  readonly process: string;
  /** How many it serves. */
  readonly slots: number;
  /** Its setting. */
  readonly standby: string;
  /** The callers that were shed most recently, heaviest first. */
  readonly shed: readonly { readonly principal: string; readonly address: string }[];
  /** The counters at the start of each alert window, by its length in ms. */
  readonly earlier: Readonly<Record<number, Counters>>;
}

export interface ClusterActivity {
  readonly processes: readonly ProcessActivity[];
  /** The ids of the processes that did not respond. */
  readonly missing: readonly string[];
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

export interface ActivityHistory extends Pick<ClusterActivity, 'missing'> {
  readonly from: number;
  readonly to: number;
  readonly stepMs: number;
  readonly boundsMs: readonly number[];
  readonly steps: readonly HistoryStep[];
}
