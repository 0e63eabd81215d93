/**
 * Connects to the keeper thread, which renews leases: `startKeeperThread` for
 * the main thread, `PortKeeper` for a worker. Leases need their own thread because
 * a worker may be busy for longer than a lease lasts, for example while it reads a
 * journal.
 */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { MessagePort } from 'node:worker_threads';
import { threadEnvironment } from '../../platform/compile-cache.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { LeaseKeeper } from '../store.ts';
import type { KeeperMessage } from './loop.ts';
import type { KeeperEvent, KeeperReport, KeeperTask, KeeperThreadData } from './thread.ts';

const STOP_MS = 1_000;

export interface KeeperThread {
  /**
   * Transfers one end of a worker's message port to the keeper. When the other end
   * closes, the keeper drops the leases of that worker.
   */
  addWorker(worker: number, port: MessagePort): void;
  /** @param shards the current shards, without removed ones */
  setShards(shards: readonly ShardSettings[]): void;
  /** Returns how many attempts to renew a lease on the shard have failed. */
  renewalErrors(shard: string): number;
  /** Stops the thread. Leases are not revoked; they expire. */
  stop(): Promise<void>;
}

export interface KeeperThreadOptions {
  readonly shards: readonly ShardSettings[];
  /** The progress counters of the workers and, last, of the main thread. */
  readonly progress: SharedArrayBuffer;
  /** The TTL that workers request for their leases. */
  readonly leaseMs: number;
  readonly onLog: (report: KeeperReport) => void;
  /**
   * Called if the thread dies, which is a bug. The process should exit, because
   * its leases will expire and another one will take over.
   */
  readonly onFailure: (error: Error) => void;
}

export function startKeeperThread(options: KeeperThreadOptions): KeeperThread {
  const data: KeeperThreadData = {
    shards: options.shards,
    progress: options.progress,
    leaseMs: options.leaseMs,
  };
  const entry = new URL(`./thread${extname(import.meta.url)}`, import.meta.url);
  // It allocates little, so it doesn't need the young generation of a worker (platform/v8/heap-sizes.ts).
  const resourceLimits = { maxYoungGenerationSizeMb: 3 };
  const worker = new Worker(entry, {
    workerData: data,
    name: 'keeper',
    resourceLimits,
    env: threadEnvironment(),
  });
  let stopping = false;
  const errors = new Map<string, number>();
  const renewalErrors = (shard: string): number => errors.get(shard) ?? 0;
  worker.on('message', (event: KeeperEvent) => {
    if (event.kind === 'log') options.onLog(event.report);
    else errors.set(event.shard, renewalErrors(event.shard) + 1);
  });
  worker.on('error', options.onFailure);
  worker.on('exit', (code) => {
    if (!stopping) options.onFailure(new Error(`the keeper thread ended with ${code}`));
  });
  const send = (task: KeeperTask, transfer: MessagePort[] = []) => worker.postMessage(task, transfer);
  return {
    addWorker: (worker, port) => send({ kind: 'worker', worker, port }, [port]),
    setShards(shards) {
      for (const name of errors.keys()) if (!shards.some((shard) => shard.name === name)) errors.delete(name);
      send({ kind: 'shards', shards });
    },
    renewalErrors,
    async stop() {
      if (stopping) return;
      stopping = true;
      const ended = new Promise<void>((resolve) => worker.once('exit', () => resolve()));
      send({ kind: 'stop' });
      const timer = setTimeout(() => void worker.terminate(), STOP_MS);
      await ended;
      clearTimeout(timer);
    },
  };
}

/** The lease keeper of a worker. It only sends messages to the keeper thread. */
export class PortKeeper implements LeaseKeeper {
  private readonly port: MessagePort;
  private readonly worker: number;

  constructor(port: MessagePort, worker: number) {
    this.port = port;
    this.worker = worker;
    // The port is only written to, so it must not keep the thread of the worker alive.
    port.unref();
  }

  keep(shard: string, lease: string): void {
    this.port.postMessage({ kind: 'keep', worker: this.worker, shard, lease } satisfies KeeperMessage);
  }

  drop(shard: string, lease: string): void {
    this.port.postMessage({ kind: 'drop', worker: this.worker, shard, lease } satisfies KeeperMessage);
  }
}
