/**
 * The interface of the lock services that `npm run bench -- peers` compares. An adapter has two halves.
 * `Alternative` runs in the benchmark's process and starts the servers. `LockClient` runs in the load
 * process, so that the cost of the client library is measured separately. Holdfast's client is the load driver.
 *
 *   benchmark: start ─► running ─┬─ load process: connect ─► acquire, release … ─► close
 *                                 └─ stop
 *
 * Names are acquired and released one block at a time. For most alternatives a block is one name; for those
 * that can batch, it is one frame or pipeline.
 */
import type { Cluster } from '../../harness/servers/cluster.ts';
import type { Members } from '../../loadtest/slo/members.ts';

/** An alternative cannot be measured on this machine. The table shows the reason, and CI fails. */
export class Unavailable extends Error {
  constructor(why: string, cause?: unknown) {
    super(why, { cause });
    this.name = 'Unavailable';
  }
}

export interface Alternative {
  /** The name for --only and in the JSON results. */
  readonly key: string;
  readonly name: string;
  /** The URL of the module that exports its `connect`. Without one, the client is the load driver. */
  readonly client?: string;
  /** Names per block at saturation. At the common rate, every alternative uses one. */
  readonly locksPerBlock: number;
  /** The numbers of blocks in flight that the sweep tries, in ascending order. */
  readonly concurrencies: readonly number[];
  /** Holdfast must be at least this many times as fast. */
  readonly target?: number;
  /** Starts the servers in `cluster`, which stops them. Only etcd uses `members`. */
  start(cluster: Cluster, members: Members): Promise<RunningAlternative>;
}

/** The running servers of an alternative. */
export interface RunningAlternative {
  /** Process ids by label. Child processes count towards their parent. */
  readonly pids: ReadonlyMap<string, number>;
  /** What the client needs to connect. It is passed as JSON. */
  readonly target: unknown;
}

export interface DriverTarget {
  readonly url: string;
}

/** The number of distinct names in a run. They are used round-robin. */
export const NAMES = 131_072;

/** Describes the upcoming load, so that the client can prepare its requests. */
export interface Shape {
  readonly blocks: number;
  readonly locksPerBlock: number;
  /** The maximum number of blocks in flight. At saturation, only worker b % concurrency uses block b. */
  readonly concurrency: number;
  /** Names are unique to the run and have NAME_BYTES characters: letters, digits and `-`. */
  nameOf(index: number): string;
}

export const NAME_BYTES = 20;

/** The methods reject if a free lock cannot be acquired or a held lock cannot be released. */
export interface LockClient {
  /** Acquires every name of a block. */
  acquire(block: number): Promise<void>;
  release(block: number): Promise<void>;
  close(): Promise<void>;
}

export type Connect = (target: unknown, shape: Shape) => Promise<LockClient>;
