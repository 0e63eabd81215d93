/** The entry point of the keeper thread, which keeper.ts starts. */
import { parentPort, workerData } from 'node:worker_threads';
import type { MessagePort } from 'node:worker_threads';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { KeeperLoop, type KeeperMessage } from './loop.ts';

export interface KeeperThreadData {
  readonly shards: readonly ShardSettings[];
  readonly progress: SharedArrayBuffer;
  readonly leaseMs: number;
}

/** A message from the main thread to the keeper thread. */
export type KeeperTask =
  | { readonly kind: 'worker'; readonly worker: number; readonly port: MessagePort }
  | { readonly kind: 'shards'; readonly shards: readonly ShardSettings[] }
  | { readonly kind: 'stop' };

/** A log line that the keeper thread sends to the main thread. */
export interface KeeperReport {
  readonly level: 'info' | 'warn';
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** A message from the keeper thread to the main thread. */
export type KeeperEvent =
  | { readonly kind: 'log'; readonly report: KeeperReport }
  | { readonly kind: 'renewal-error'; readonly shard: string };

function serve(main: MessagePort, data: KeeperThreadData): void {
  const ports = new Set<MessagePort>();
  const post = (event: KeeperEvent): void => main.postMessage(event);
  const loop = new KeeperLoop(
    data.shards,
    new Int32Array(data.progress),
    (level, message, fields) => post({ kind: 'log', report: { level, message, fields } }),
    (shard) => post({ kind: 'renewal-error', shard }),
    data.leaseMs,
  );
  main.on('message', (task: KeeperTask) => {
    if (task.kind === 'stop') {
      loop.close();
      for (const port of ports) port.close();
      main.close();
      return;
    }
    if (task.kind === 'shards') return loop.setShards(task.shards);
    const { worker, port } = task;
    ports.add(port);
    port.on('message', (message: KeeperMessage) => loop.handle(message));
    port.on('close', () => {
      ports.delete(port);
      loop.dropWorker(worker);
    });
  });
}

if (parentPort !== null) serve(parentPort, workerData as KeeperThreadData);
