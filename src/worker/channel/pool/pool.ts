/**
 * Runs the workers in a piscina pool with one thread per worker. Every task of a worker runs on
 * that worker's thread. Batches use a separate channel, because a pool task costs both threads
 * more than most batches do.
 *
 *   starting ─► running ─► stopping ─► stopped
 *                  │
 *                  └─► failed: a worker died. Its locks are safe in the shard, but
 *                      its open requests are lost. The process has to exit, so that
 *                      another process (or this one after a restart) takes over.
 *
 * A task carries its worker in piscina's queue options, where the load balancer
 * finds it. Atomics are off: with them a thread blocks between tasks, and so
 * does its I/O.
 */
import { setImmediate as turn } from 'node:timers/promises';
import type { ResourceLimits, StructuredSerializeOptions, Transferable } from 'node:worker_threads';
import { Piscina, queueOptionsSymbol } from 'piscina';
import type { Quota } from '../../../platform/config/access/allowances.ts';
import { type EvictionCause, WorkerCounters } from '../../../platform/metrics/counters.ts';
import { Buffers } from '../buffers.ts';
import { MainEnd } from '../channel.ts';
import type { WorkerMessage, WorkerShards, WorkerStart, WorkerTask, SocketCounts } from '../messages.ts';
import type { ShardFollower, SlotOwner, WorkerProgress } from '../ports.ts';
import { within } from '../../../platform/clock.ts';
import { threadEnvironment } from '../../../platform/compile-cache.ts';

export interface PoolSettings {
  readonly workers: number;
  readonly heap: ResourceLimits;
  /** URL of the worker's file, whose default export runs WorkerTasks. */
  readonly entry: string;
  /** A worker died or threw. Called once. */
  onFailure(error: Error): void;
}

/** The start parameters of a worker, without those that the pool adds. */
export type WorkerSetup = Omit<WorkerStart, 'kind' | 'worker' | 'workers' | 'channel'>;

/** More than can ever be in flight: requests are rejected by the front's limits, never by the pool. */
const TASKS_PER_WORKER = 1_000_000;
/** Stopping takes a worker at most the request timeout. After this much more, the pool takes it to hang. */
const TASK_SLACK_MS = 7_000;

interface WorkerOption {
  readonly worker: number;
}

export class WorkerPool implements ShardFollower, SlotOwner {
  readonly buffers = new Buffers();
  private readonly settings: PoolSettings;
  private readonly pool: Piscina;
  private readonly ends: MainEnd[] = [];
  private readonly progress: WorkerProgress[] = [];
  /** Thread id of each worker. */
  private readonly threads: number[];
  private readonly options: { readonly [queueOptionsSymbol]: WorkerOption }[] = [];
  private heartbeats: Int32Array = new Int32Array(0);
  private taskTimeoutMs = TASK_SLACK_MS;
  private ending = false;
  private readonly fail = (error: unknown): void => {
    if (this.ending) return;
    this.ending = true;
    this.settings.onFailure(error instanceof Error ? error : new Error(String(error)));
  };

  constructor(settings: PoolSettings) {
    this.settings = settings;
    this.pool = new Piscina({
      filename: settings.entry,
      minThreads: settings.workers,
      maxThreads: settings.workers,
      concurrentTasksPerWorker: TASKS_PER_WORKER,
      maxQueue: TASKS_PER_WORKER,
      idleTimeout: Infinity,
      atomics: 'disabled',
      recordTiming: false,
      resourceLimits: settings.heap,
      env: threadEnvironment(),
      loadBalancer: (task, threads) => {
        const { worker } = task[queueOptionsSymbol] as WorkerOption;
        return threads.find((thread) => thread.id === this.threads[worker]) ?? null;
      },
    });
    this.threads = this.pool.threads.map((thread) => thread.threadId);
    for (let worker = 0; worker < settings.workers; worker++) {
      this.options.push({ [queueOptionsSymbol]: { worker } });
      this.pool.threads[worker].on('exit', (code) =>
        this.fail(new Error(`the thread of worker ${worker} exited with code ${code}`)),
      );
    }
    this.pool.on('error', this.fail);
  }

  get count(): number {
    return this.settings.workers;
  }

  /**
   * Starts a worker, which sends messages from then on; resolves when it is ready. `keeperPort` is
   * transferred.
   */
  async start(
    worker: number,
    setup: WorkerSetup,
    onMessage: (worker: number, message: WorkerMessage) => void,
  ): Promise<void> {
    this.ends[worker] = new MainEnd(this.buffers, (message) => onMessage(worker, message));
    this.progress[worker] = new WorkerCounters(setup.counters, []);
    this.heartbeats = new Int32Array(setup.progress);
    this.taskTimeoutMs = setup.requestTimeoutMs + TASK_SLACK_MS;
    const { channel } = this.ends[worker];
    const task: WorkerStart = { kind: 'start', worker, workers: this.settings.workers, channel, ...setup };
    await this.run(worker, task, [channel.port, setup.keeperPort]);
  }

  send(worker: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void {
    this.ends[worker].send(buffer, length, seen, taken);
  }

  progressOf(worker: number): WorkerProgress | undefined {
    return this.progress[worker];
  }

  setWantedSlots(slots: Uint16Array): void {
    this.sendToAll({ kind: 'wanted', slots });
  }

  setRenewingSlots(slots: Uint16Array): void {
    this.sendToAll({ kind: 'renewing', slots });
  }

  connectionClosed(connection: number): void {
    if (this.ending) return;
    for (const end of this.ends) end.connectionClosed(connection);
  }

  setReachable(reachable: boolean, place?: string): void {
    this.sendToAll({ kind: 'reachable', reachable, place });
  }

  setSuspects(suspects: ReadonlyMap<string, EvictionCause>): void {
    if (!this.ending) this.run(0, { kind: 'suspects', suspects }, []).catch(this.fail);
  }

  setProbes(shards: readonly string[]): void {
    if (!this.ending) this.run(0, { kind: 'probes', shards }, []).catch(this.fail);
  }

  /** Tells the workers which shards there are, and the target shard of each slot. */
  setShards(change: Omit<WorkerShards, 'kind'>): void {
    this.sendToAll({ kind: 'shards', ...change });
  }

  setQuotas(quotas: readonly Quota[]): void {
    this.sendToAll({ kind: 'quotas', quotas });
  }

  setMemoryLimit(bytes: number): void {
    this.sendToAll({ kind: 'memoryLimit', bytes });
  }

  setSockets(sockets: SocketCounts): void {
    if (!this.ending && this.ends.length > 0)
      this.run(0, { kind: 'sockets', ...sockets }, []).catch(this.fail);
  }

  recordTtl(ttlMs: number): void {
    if (!this.ending) this.run(0, { kind: 'recordTtl', ttlMs }, []).catch(this.fail);
  }

  announceStop(): void {
    this.sendToAll({ kind: 'announceStop' });
  }

  async handOverSlots(deadline: number): Promise<boolean> {
    if (this.ending) return true;
    const leaving = this.ends.map((_, worker) =>
      this.whileRunning(worker, this.run(worker, { kind: 'leave', deadline }, [])).catch(this.fail),
    );
    return (await Promise.all(leaving)).every((isInTime) => isInTime === true);
  }

  /** Resolves like the task, or to undefined if the worker hangs. A task's own timeout can't fire then. */
  private async whileRunning(worker: number, task: Promise<unknown>): Promise<unknown> {
    for (;;) {
      const heartbeat = Atomics.load(this.heartbeats, worker);
      const result = await within(this.taskTimeoutMs / 2, task);
      if (result !== undefined || Atomics.load(this.heartbeats, worker) === heartbeat) return result;
    }
  }

  /** Lets every worker finish, with a timeout, then ends the threads. Responses arrive until then. */
  async stop(): Promise<void> {
    if (!this.ending) await this.finish();
    this.ending = true;
    for (const end of this.ends) end.close();
    await this.pool.destroy();
  }

  private async finish(): Promise<void> {
    const stops = this.ends.map(async (end, worker) => {
      while (end.countUntaken() > 0 && !this.ending) await turn();
      if (!this.ending) await this.run(worker, { kind: 'stop' }, []);
    });
    await within(this.taskTimeoutMs, Promise.allSettled(stops));
    // The last responses travel on other ports, which are read in the next event-loop turn.
    await turn();
  }

  private sendToAll(task: WorkerTask): void {
    if (this.ending) return;
    for (let worker = 0; worker < this.ends.length; worker++) {
      this.run(worker, { ...task }, []).catch(this.fail);
    }
  }

  private run(worker: number, task: WorkerTask, transferList: Transferable[]): Promise<unknown> {
    // Piscina passes on a list, but derives its type from the overload of `postMessage` that takes options.
    const options = { transferList: transferList as StructuredSerializeOptions };
    return this.pool.run(Object.assign(task, this.options[worker]), options);
  }
}
