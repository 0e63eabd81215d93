/**
 * All messages between the main thread, the workers' worker threads and the thread
 * that keeps leases alive.
 *
 *   main → worker     on the worker's channel: batches, disconnected
 *                   piscina tasks: start, wanted, reachable, silent, shards, quotas, sockets, note, leave, stop
 *   worker → main     on the worker's channel: answers, ownership, the map of owners, shard state,
 *                   changed shards, sockets elsewhere, logs
 *   worker → keeper   on the worker's keeper port: keep, drop
 */
import type { MessagePort } from 'node:worker_threads';
import type { Quota } from '../../platform/config/access/allowances.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { HomeTargets } from '../../storage/slots/home-plan.ts';
import type { RejectedRequests } from './rejected.ts';
import type { TermState } from '../../storage/slots/records.ts';
import type { ShardsPlan } from '../../storage/slots/shards-plan.ts';

export interface WorkerStart {
  readonly kind: 'start';
  /** 0-based; the same worker is always the same worker thread. */
  readonly worker: number;
  readonly workers: number;
  readonly process: ProcessIdentity;
  readonly shards: readonly ShardSettings[];
  /** Slots of the cluster. */
  readonly slots: number;
  /** Folder of the embedded shards. */
  readonly dataFolder: string;
  readonly requestTimeoutMs: number;
  /** Whether commits carry the records of the audit trail. */
  readonly hasTrail: boolean;
  /** Whether these have all renewals; else those that change something. */
  readonly trailsRenewals?: boolean;
  readonly channel: WorkerChannel;
  readonly keeperPort: MessagePort;
  /** Laid out by platform/metrics/counters.ts. Only this worker writes to it. */
  readonly counters: SharedArrayBuffer;
  /** The connection that gets the changes of cached names; 0: the process has no cache, and answers cached reads as strong ones. */
  readonly cacheConnection: number;
  /** Int32Array(workers + 1): each worker raises its own element while it makes progress, the main thread the last one. */
  readonly progress: SharedArrayBuffer;
}

export interface ProcessIdentity {
  readonly id: string;
  readonly address: string;
  /** Whether it speaks TLS at its address. */
  readonly tls?: boolean;
  readonly version: string;
  /** Where it runs, if the cluster has places. */
  readonly region?: string;
}

/** What the two ends of a worker's channel share (channel.ts). `port` is transferred. */
export interface WorkerChannel {
  readonly port: MessagePort;
  readonly batches: SharedArrayBuffer;
  readonly responses: SharedArrayBuffer;
  readonly taken: SharedArrayBuffer;
}

/** Requests wait for these slots, so they are to be taken over before others. */
export interface WorkerWanted {
  readonly kind: 'wanted';
  readonly slots: Uint16Array;
}

/** Whether other processes can reach this one. While they can't, it hands its slots over. */
export interface WorkerReachable {
  readonly kind: 'reachable';
  readonly reachable: boolean;
  /** Whose slots this is about; undefined: there are no places. */
  readonly place?: string | undefined;
}

/** These processes have terms, but seem to have died: their successors read ahead. Replaces what was said before. */
export interface WorkerSilent {
  readonly kind: 'silent';
  readonly processes: readonly string[];
}

/** The connection has ended. Its waiters are not granted until their clients come back, by another connection. */
export interface WorkerDisconnected {
  readonly kind: 'disconnected';
  readonly connection: number;
}

/**
 * The shards after a change by an operator. Those that the worker has already keep their
 * places; others are opened.
 */
export interface WorkerShards {
  readonly kind: 'shards';
  readonly shards: readonly ShardSettings[];
  /** Shards that have no slots any more: the worker ends its terms there. */
  readonly removed: readonly string[];
  readonly targets: HomeTargets;
}

/** What principals and namespaces may have. Replaces what was said before. */
export interface WorkerQuotas {
  readonly kind: 'quotas';
  readonly quotas: readonly Quota[];
}

/** How many sockets principals and namespaces have open at this process. Only for worker 0, which tells the others. */
export interface WorkerSockets extends SocketCounts {
  readonly kind: 'sockets';
}

/** By name, as in lock/table/usage.ts. */
export interface SocketCounts {
  readonly principals: ReadonlyMap<string, number>;
  readonly namespaces: ReadonlyMap<string, number>;
}

/** Clients want to rely on locks for so long: it has to be noted in the shards first. Only for worker 0, which says `noted`. */
export interface WorkerRecordTtl {
  readonly kind: 'note';
  readonly ttlMs: number;
}

/** Hand all slots over to other processes, if there are any. The task ends when that is done, or after the request timeout. */
export interface WorkerLeave {
  readonly kind: 'leave';
}

/** Answer the ops under way, for no longer than the request timeout, then end the terms and close the stores. */
export interface WorkerStop {
  readonly kind: 'stop';
}

export type WorkerTask =
  | WorkerStart
  | WorkerWanted
  | WorkerReachable
  | WorkerSilent
  | WorkerShards
  | WorkerQuotas
  | WorkerSockets
  | WorkerRecordTtl
  | WorkerLeave
  | WorkerStop;

/**
 * Answers of one round, or a part of them, grouped by connection:
 *   answers := group*
 *   group   := connection:u32 size:u32 answer*       size = bytes of the answers
 * Each answer has the binary form of protocol/binary/response.ts. The worker gives `buffer` away.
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
export interface TermInfo {
  readonly id: string;
  readonly process: string;
  /** HOST:PORT where other processes reach this one. */
  readonly address: string;
  /** Whether it speaks TLS there. */
  readonly tls?: boolean;
  readonly version: string;
  /** Where the process runs, if the cluster has places. */
  readonly region?: string;
  readonly worker: number;
  readonly state: TermState;
  /** False: slots can't move between shards while this process lives. */
  readonly knowsMoves?: boolean;
  /** Whether its process takes the addresses of clients, for its audit trail. */
  readonly takesAddresses?: boolean;
}

/** All living terms of a shard, sent whenever they change. Only worker 0 of a process sends it. */
export interface WorkerTerms {
  readonly kind: 'terms';
  readonly shard: string;
  readonly terms: readonly TermInfo[];
}

/** The owners of slots of a shard, or the terms that they were handed to. Changes only, and only from worker 0. */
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

/** Records of ops that the worker sends back, to be routed again. */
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
}

export interface WorkerLog {
  readonly kind: 'log';
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** Requests that were refused with `lock_held` since the last message. Only with an audit trail. */
export interface WorkerRejected {
  readonly kind: 'refused';
  readonly rejected: RejectedRequests;
}

/** An operator has changed the shards. Only worker 0 sends it, perhaps once for each shard. */
export interface WorkerPlan {
  readonly kind: 'plan';
  readonly plan: ShardsPlan;
}

/** The sockets that other processes have open. Only from worker 0. */
export interface WorkerSocketsElsewhere extends SocketCounts {
  readonly kind: 'socketsElsewhere';
}

/** Clients may rely on locks for so long from now on. Less than was asked for: it could not be noted. */
export interface WorkerTtlRecorded {
  readonly kind: 'noted';
  readonly ttlMs: number;
}

export type WorkerMessage =
  | WorkerResponses
  | WorkerOwnership
  | WorkerReturnsDone
  | WorkerTerms
  | WorkerOwners
  | WorkerBounced
  | WorkerShardState
  | WorkerPlan
  | WorkerRejected
  | WorkerSocketsElsewhere
  | WorkerTtlRecorded
  | WorkerLog;

export interface KeeperMessage {
  readonly kind: 'keep' | 'drop';
  readonly worker: number;
  readonly shard: string;
  readonly lease: string;
}
