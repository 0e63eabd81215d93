/**
 * All messages between the main thread and the worker threads.
 *
 *   main → worker     on the worker's channel: batches, disconnected
 *                     piscina tasks: see WorkerTask
 *   worker → main     on the worker's channel: responses, ownership, the map of owners, shard state,
 *                     shard delays, accusations, changed shards, sockets elsewhere, logs
 */
import type { MessagePort } from 'node:worker_threads';
import type { Quota } from '../../platform/config/access/allowances.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { EvictionCause } from '../../platform/metrics/counters.ts';
import type { JobsReport } from '../../platform/metrics/job-samples.ts';
import type { TimeoutCounts } from '../../platform/metrics/timeout-tally.ts';
import type { ShardTargets } from '../../storage/slots/target-shards.ts';
import type { TermRecord, TermState } from '../../storage/slots/records.ts';
import type { ShardsPlan } from '../../storage/slots/shards-plan.ts';
import type { RejectedRequests } from './rejected.ts';

export interface WorkerSettings {
  /** The worker's number, from 0. A worker always runs on the same thread. */
  readonly worker: number;
  readonly workers: number;
  readonly process: ProcessIdentity;
  /** Slots of the cluster. */
  readonly slots: number;
  readonly requestTimeoutMs: number;
  /** Whether commits carry the records of the audit trail. */
  readonly hasTrail: boolean;
  /** Whether the audit trail records all renewals, or only those that change something. */
  readonly trailsRenewals?: boolean;
  /**
   * The connection that gets the changes of cached names; 0: the process has no cache, and treats
   * cached reads as strong reads.
   */
  readonly cacheConnection?: number;
}

export interface WorkerStart extends WorkerSettings {
  readonly kind: 'start';
  readonly shards: readonly ShardSettings[];
  /** Folder of the embedded shards. */
  readonly dataFolder: string;
  /** Whether the worker keeps copies of the slots that it would take over. */
  readonly hasStandby?: boolean;
  readonly memoryLimitBytes?: number;
  readonly channel: WorkerChannel;
  readonly keeperPort: MessagePort;
  /** The memory of the process's `UpgradeGate`. */
  readonly upgrade: SharedArrayBuffer;
  /** Laid out by platform/metrics/counters.ts. Only this worker writes to it. */
  readonly counters: SharedArrayBuffer;
  /**
   * Int32Array(workers + 1): each worker increments its own element while it makes progress, the
   * main thread the last one.
   */
  readonly progress: SharedArrayBuffer;
}

export interface ProcessIdentity {
  readonly id: string;
  /** A gateway begins no terms, so it owns no slots and has no vote. */
  readonly isGateway?: boolean;
  /** HOST:PORT where other processes reach this one. */
  readonly address: string;
  /** Whether the process uses TLS at its address. */
  readonly tls?: boolean;
  readonly version: string;
  readonly commit?: string;
  /** Where the process runs, if the cluster has places. */
  readonly region?: string;
  /** The process's failure timeout, unless it is the default. */
  readonly failureTimeoutMs?: number;
  /** The process keeps the upgrade from becoming final. */
  readonly allowsRollback?: true;
}

/** What the two ends of a worker's channel share (channel.ts). `port` is transferred. */
export interface WorkerChannel {
  readonly port: MessagePort;
  readonly batches: SharedArrayBuffer;
  readonly responses: SharedArrayBuffer;
  readonly taken: SharedArrayBuffer;
}

/**
 * The connection has closed. Its waiters are granted nothing until their clients reattach on
 * another connection.
 */
export interface WorkerDisconnected {
  readonly kind: 'disconnected';
  readonly connection: number;
}

/**
 * The shards after an operator's change. Shards that the worker already has keep their indexes;
 * new ones are opened.
 */
export interface WorkerShards {
  readonly kind: 'shards';
  readonly shards: readonly ShardSettings[];
  /** Shards that have no slots any more: the worker ends its terms there. */
  readonly removed: readonly string[];
  readonly targets: ShardTargets;
}

/** By name, as in lock/table/usage.ts. */
export interface SocketCounts {
  readonly principals: ReadonlyMap<string, number>;
  readonly namespaces: ReadonlyMap<string, number>;
}

/** The tasks after the first two carry the calls of ports.ts. */
export type WorkerTask =
  | WorkerStart
  | WorkerShards
  | { readonly kind: 'wanted' | 'renewing'; readonly slots: Uint16Array }
  | { readonly kind: 'reachable'; readonly reachable: boolean; readonly place?: string | undefined }
  | { readonly kind: 'quotas'; readonly quotas: readonly Quota[] }
  | { readonly kind: 'memoryLimit'; readonly bytes: number }
  | { readonly kind: 'leave'; readonly deadline: number }
  | { readonly kind: 'announceStop' | 'stop' }
  // Only for worker 0:
  | { readonly kind: 'suspects'; readonly suspects: ReadonlyMap<string, EvictionCause> }
  | { readonly kind: 'probes'; readonly shards: readonly string[] }
  | ({ readonly kind: 'sockets' } & SocketCounts)
  | { readonly kind: 'recordTtl'; readonly ttlMs: number };

/**
 * All or some responses of one round, grouped by connection:
 *   responses := group*
 *   group     := connection:u32 size:u32 response*       size = bytes of the responses
 * Each response has the binary form of protocol/binary/response.ts. The worker gives `buffer` away.
 */
export interface WorkerResponses {
  readonly kind: 'responses';
  readonly buffer: ArrayBuffer;
  readonly length: number;
}

export const GROUP_HEAD_BYTES = 8;

/** An announcement: the worker serves these slots from now on, or no longer does. */
export interface WorkerOwnership {
  readonly kind: 'owned' | 'lost';
  /** Numbered 1, 2, 3 … for each worker. */
  readonly announcement: number;
  readonly shard: string;
  readonly term: string;
  readonly slots: Uint16Array;
}

/**
 * The worker has handled every batch that was sealed before the front knew of the slots
 * lost up to this announcement. So no more ops on them will be sent back.
 */
export interface WorkerReturnsDone {
  readonly kind: 'returnsDone';
  readonly announcement: number;
}

/** A living term, with the fields of its record. */
export interface TermInfo
  extends Omit<ProcessIdentity, 'id' | 'isGateway'>, Partial<Pick<TermRecord, 'born'>> {
  readonly id: string;
  readonly process: string;
  readonly worker: number;
  readonly state: TermState;
  /** The process that has a current copy of the term's slots. */
  readonly standby?: string;
}

/** All living terms of a shard, sent whenever they change. Only worker 0 of a process sends it. */
export interface WorkerTerms {
  readonly kind: 'terms';
  readonly shard: string;
  readonly terms: readonly TermInfo[];
}

/**
 * The owners of slots of a shard, or the terms that they were handed to. Changes only, and only
 * from worker 0.
 */
export interface WorkerOwners {
  readonly kind: 'owners';
  readonly shard: string;
  readonly slots: Uint16Array;
  /** For each of `slots`: its epoch, which rises with each move to another shard. */
  readonly epochs: Uint32Array;
  /** For each of `slots`: the index of its term in `terms`, or NO_TERM. */
  readonly owners: Uint16Array;
  readonly terms: readonly string[];
}

export const NO_TERM = 0xffff;

/** Records of ops that the worker sends back, for routing again. */
export interface WorkerBounced {
  readonly kind: 'bounced';
  readonly buffer: ArrayBuffer;
  readonly length: number;
}

export interface WorkerShardState {
  readonly kind: 'shard';
  readonly shard: string;
  readonly up: boolean;
  /** Why the shard is down, in a few words without addresses; '' while it is up. */
  readonly reason: string;
  readonly detail: string;
  /** Set if the shard only waits after a recovery: when it will be served (monotonic ms). */
  readonly endsAt?: number | undefined;
}

/** How a shared shard responds to the worker, sent when it changes. Only a probe can show that it is `prompt`. */
export interface WorkerShardDelay {
  readonly kind: 'shardDelay';
  readonly shard: string;
  readonly state: 'prompt' | 'normal' | 'overdue';
}

export interface WorkerLog {
  readonly kind: 'log';
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** Requests that were rejected with `lock_held` since the last message. Only with an audit trail. */
export interface WorkerRejected {
  readonly kind: 'rejected';
  readonly rejected: RejectedRequests;
}

export type WorkerMessage =
  | WorkerResponses
  | WorkerOwnership
  | WorkerReturnsDone
  | WorkerTerms
  | WorkerOwners
  | WorkerBounced
  | WorkerShardState
  | WorkerShardDelay
  | WorkerRejected
  | WorkerLog
  /** Replaces the last report of `source`, which names a worker and a shard. */
  | { readonly kind: 'jobs'; readonly source: string; readonly report: JobsReport }
  /** What has been counted since the last such message. */
  | { readonly kind: 'timeouts'; readonly report: readonly TimeoutCounts[] }
  // The rest come only from worker 0.
  /** The process with this id has voted to evict this one. */
  | { readonly kind: 'accused'; readonly voter: string }
  /** An operator has changed the shards. It may come once for each shard. */
  | { readonly kind: 'plan'; readonly plan: ShardsPlan }
  /** The sockets that other processes have open. */
  | ({ readonly kind: 'socketsElsewhere' } & SocketCounts)
  /** TTLs up to this value may be granted. If it is below the requested one, recording has failed. */
  | { readonly kind: 'ttlRecorded'; readonly ttlMs: number };

/** Sends a message to the main thread. */
export type Emit = (message: WorkerMessage) => void;
