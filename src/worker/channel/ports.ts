/** What the front calls in the rest of its process. The results arrive as WorkerMessages. */
import type { OverloadReason } from '../../platform/metrics/overload-reasons.ts';
import type { Quota } from '../../platform/config/access/allowances.ts';
import type { EvictionCause } from '../../platform/metrics/counters.ts';
import type { Buffers } from './buffers.ts';
import type { SocketCounts } from './messages.ts';

/** Every process follows the shards: an owner with its workers, and a gateway on its main thread. */
export interface ShardFollower {
  /** Requests wait for these slots, so their owners should be found, or take them over, first. */
  setWantedSlots(slots: Uint16Array): void;
  /** Records a TTL in the shards before a request may use it. The reply is `ttlRecorded`. */
  recordTtl(ttlMs: number): void;
  setQuotas(quotas: readonly Quota[]): void;
  /** Publishes this process's socket counts to the other processes. */
  setSockets(sockets: SocketCounts): void;
  /** Completes the ops in flight, with a timeout, then ends any terms and closes the stores. */
  stop(): Promise<void>;
}

/** What a worker publishes in shared memory. */
export interface WorkerProgress {
  /** The ops that it has decided, returned, or set aside for a shard that is down. */
  readonly taken: number;
  /** The best `WorkState` of the shards in which it has slots. */
  readonly state: number;
  /** How many ops it has rejected with `overloaded`. */
  overloaded(reason: OverloadReason): number;
}

/** The workers of a process that owns slots. A gateway has none. */
export interface SlotOwner {
  readonly count: number;
  /** For batches and responses. */
  readonly buffers: Buffers;
  /**
   * Hands a sealed batch to a worker, together with its buffer.
   *
   * @param seen the last announcement of the worker that this process knew when it routed the ops
   * @param taken called after the worker has processed the batch: at once if LIMITS.batchesInFlightMax were in flight
   */
  send(worker: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void;
  /** Undefined until the worker has started. */
  progressOf(worker: number): WorkerProgress | undefined;
  /**
   * Notifies all workers that this connection of the front closed. The message stays behind all
   * earlier batches.
   */
  connectionClosed(connection: number): void;
  /** Renewals wait for these slots, so they are loaded before all others. */
  setRenewingSlots(slots: Uint16Array): void;
  /** While other processes can't reach this one, it hands over its slots of that place. */
  setReachable(reachable: boolean, place?: string): void;
  /** Replaces the processes to evict, with the evidence. */
  setSuspects(suspects: ReadonlyMap<string, EvictionCause>): void;
  /** Replaces the shards to probe. */
  setProbes(shards: readonly string[]): void;
  /** From now on the workers get no slots, but keep those that they have. */
  announceStop(): void;
  /**
   * Hands all slots over to other processes, if there are any. Ops continue meanwhile. Resolves to false if that
   * stalls, or is not complete by `deadline` (monotonic ms).
   */
  handOverSlots(deadline: number): Promise<boolean>;
}
