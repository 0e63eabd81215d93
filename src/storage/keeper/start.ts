/**
 * Starts the thread that renews leases when there is the first shard in etcd: embedded
 * ones have no leases, and a thread is a tenth of the work of a start.
 */
import type { MessagePort } from 'node:worker_threads';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { isSharedShard } from '../engines.ts';
import { type KeeperThread, type KeeperThreadOptions, startKeeperThread } from './keeper.ts';

/** Interval at which the main thread increments its progress counter, which workers and the keeper thread watch. */
const PROGRESS_MS = 400;

type Start = (options: KeeperThreadOptions) => KeeperThread;

/**
 * From now on the calling thread increments its own element of `progress`, as long as its event loop runs.
 *
 * @param options `shards` may have embedded ones
 */
export function startKeeper(options: KeeperThreadOptions, start: Start = startKeeperThread): KeeperThread {
  const progress = new Int32Array(options.progress);
  /** By worker: workers that the thread doesn't know yet. */
  const ports: MessagePort[] = [];
  let thread: KeeperThread | undefined;
  const timer = setInterval(() => Atomics.add(progress, progress.length - 1, 1), PROGRESS_MS);
  const setShards = (shards: readonly ShardSettings[]): void => {
    const shared = shards.filter(isSharedShard);
    if (thread !== undefined) return thread.setShards(shared);
    if (shared.length === 0) return;
    thread = start({ ...options, shards: shared });
    for (const [worker, port] of ports.entries()) thread.addWorker(worker, port);
  };
  setShards(options.shards);
  return {
    addWorker: (worker, port) => {
      if (thread === undefined) ports[worker] = port;
      else thread.addWorker(worker, port);
    },
    setShards,
    stop: async () => {
      await thread?.stop();
      clearInterval(timer);
    },
  };
}
