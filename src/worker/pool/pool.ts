/**
 * Runs the lanes in worker threads: a piscina pool with one worker for each
 * lane. Every task of a lane runs on that lane's worker. Batches take a channel of their
 * own, because a task of the pool costs both threads more than most batches.
 *
 *   starting ─► running ─► stopping ─► stopped
 *                  │
 *                  └─► failed: a worker died. Its locks are safe in the shard, but
 *                      its open requests are lost. The process has to exit, so that
 *                      another process (or this one after a restart) takes over.
 *
 * A task carries its lane in piscina's queue options, where the load balancer
 * finds it. Atomics are off: with them a worker blocks between tasks, and so
 * does its I/O.
 */
import { setImmediate as turn } from 'node:timers/promises';
import type { TransferListItem } from 'node:worker_threads';
import { Piscina, queueOptionsSymbol } from 'piscina';
import { Buffers } from '../channel/buffers.ts';
import { MainEnd } from '../channel/channel.ts';
import type {
  LaneMessage,
  LaneQuotas,
  LaneShards,
  LaneStart,
  LaneTask,
  SocketCounts,
} from '../channel/messages.ts';
import type { LaneGate } from './collector.ts';

export interface LanesSettings {
  readonly lanes: number;
  /** URL of the worker's file, whose default export runs LaneTasks. */
  readonly worker: string;
  /** A worker died or threw. Called once. */
  onFailure(error: Error): void;
}

/** The start parameters of a lane, without those that the pool adds. */
export type LaneSetup = Omit<LaneStart, 'kind' | 'lane' | 'lanes' | 'channel'>;

/** More than can ever be in flight: the front's own limits refuse requests, never the pool. */
const TASKS_PER_WORKER = 1_000_000;
/** Handing over and stopping take a lane at most the request time-out; the pool waits this much longer. */
const TASK_SLACK_MS = 7_000;

interface LaneOption {
  readonly lane: number;
}

export class Lanes implements LaneGate {
  /** For batches and answers. */
  readonly buffers = new Buffers();
  private readonly settings: LanesSettings;
  private readonly pool: Piscina;
  private readonly ends: MainEnd[] = [];
  /** Thread id of each lane's worker. */
  private readonly threads: number[];
  private readonly options: { readonly [queueOptionsSymbol]: LaneOption }[] = [];
  private taskTimeoutMs = TASK_SLACK_MS;
  private ending = false;
  private readonly fail = (error: unknown): void => {
    if (this.ending) return;
    this.ending = true;
    this.settings.onFailure(error instanceof Error ? error : new Error(String(error)));
  };

  constructor(settings: LanesSettings) {
    this.settings = settings;
    this.pool = new Piscina({
      filename: settings.worker,
      minThreads: settings.lanes,
      maxThreads: settings.lanes,
      concurrentTasksPerWorker: TASKS_PER_WORKER,
      maxQueue: TASKS_PER_WORKER,
      idleTimeout: Infinity,
      atomics: 'disabled',
      recordTiming: false,
      loadBalancer: (task, workers) => {
        const { lane } = task[queueOptionsSymbol] as LaneOption;
        return workers.find((worker) => worker.id === this.threads[lane]) ?? null;
      },
    });
    this.threads = this.pool.threads.map((worker) => worker.threadId);
    for (let lane = 0; lane < settings.lanes; lane++) {
      this.options.push({ [queueOptionsSymbol]: { lane } });
      this.pool.threads[lane].on('exit', (code) =>
        this.fail(new Error(`the thread of lane ${lane} exited with code ${code}`)),
      );
    }
    this.pool.on('error', this.fail);
  }

  /** Starts a lane, which sends messages from then on; resolves when it is ready. `keeperPort` is transferred. */
  async start(
    lane: number,
    setup: LaneSetup,
    onMessage: (lane: number, message: LaneMessage) => void,
  ): Promise<void> {
    this.ends[lane] = new MainEnd(this.buffers, (message) => onMessage(lane, message));
    this.taskTimeoutMs = setup.requestTimeoutMs + TASK_SLACK_MS;
    const { channel } = this.ends[lane];
    const task: LaneStart = { kind: 'start', lane, lanes: this.settings.lanes, channel, ...setup };
    await this.run(lane, task, [channel.port, setup.keeperPort]);
  }

  send(lane: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void {
    this.ends[lane].send(buffer, length, seen, taken);
  }

  /** Tells the lanes which slots requests wait for, so that they take these over first. */
  setWantedSlots(slots: Uint16Array): void {
    this.sendToAll({ kind: 'wanted', slots });
  }

  connectionClosed(connection: number): void {
    if (this.ending) return;
    for (const end of this.ends) end.connectionClosed(connection);
  }

  /** Tells the lanes whether other processes can reach this one. */
  setReachable(reachable: boolean, place?: string): void {
    this.sendToAll({ kind: 'reachable', reachable, place });
  }

  /** Tells the lanes which other processes seem to have died. */
  setSilent(processes: readonly string[]): void {
    this.sendToAll({ kind: 'silent', processes });
  }

  /** Tells the lanes which shards there are, and in which of them slots should be. */
  setShards(change: Omit<LaneShards, 'kind'>): void {
    this.sendToAll({ kind: 'shards', ...change });
  }

  /** Tells the lanes what principals and namespaces may have. */
  setQuotas(quotas: LaneQuotas['quotas']): void {
    this.sendToAll({ kind: 'quotas', quotas });
  }

  /** Tells the first lane, which tells other processes, who has sockets open here. */
  setSockets(sockets: SocketCounts): void {
    if (!this.ending && this.ends.length > 0)
      this.run(0, { kind: 'sockets', ...sockets }, []).catch(this.fail);
  }

  /** Has the first lane note a TTL in the shards. */
  noteTtl(ttlMs: number): void {
    if (!this.ending) this.run(0, { kind: 'note', ttlMs }, []).catch(this.fail);
  }

  /** Lets every lane hand its slots over to other processes, if there are any. Has a time-out; ops go on meanwhile. */
  async handOverSlots(): Promise<void> {
    if (!this.ending)
      await this.withTimeout(this.ends.map((_, lane) => this.run(lane, { kind: 'leave' }, [])));
  }

  /** Lets every lane finish, with a time-out, then ends the threads. Answers arrive until then. */
  async stop(): Promise<void> {
    if (!this.ending) await this.finish();
    this.ending = true;
    for (const end of this.ends) end.close();
    await this.pool.destroy();
  }

  private async finish(): Promise<void> {
    await this.withTimeout(
      this.ends.map(async (end, lane) => {
        while (end.countUntaken() > 0 && !this.ending) await turn();
        if (!this.ending) await this.run(lane, { kind: 'stop' }, []);
      }),
    );
    // The last answers travel on other ports, which are read in the next event-loop turn.
    await turn();
  }

  /** Waits for the tasks, with a time-out for a lane that hangs: lanes have their own time-outs. */
  private async withTimeout(tasks: readonly Promise<unknown>[]): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, this.taskTimeoutMs);
    });
    await Promise.race([Promise.allSettled(tasks), late]);
    clearTimeout(timer);
  }

  private sendToAll(task: LaneTask): void {
    if (this.ending) return;
    for (let lane = 0; lane < this.ends.length; lane++) {
      this.run(lane, { ...task }, []).catch(this.fail);
    }
  }

  private run(lane: number, task: LaneTask, transferList: TransferListItem[]): Promise<unknown> {
    return this.pool.run(Object.assign(task, this.options[lane]), { transferList });
  }
}
