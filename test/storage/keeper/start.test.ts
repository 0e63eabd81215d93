import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { expect, it, vi } from 'vitest';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { startKeeper } from '../../../src/storage/keeper/start.ts';

const embedded: ShardSettings = { name: 's0', engine: 'embedded', endpoints: [], weight: 1 };
const etcd: ShardSettings = { name: 's1', engine: 'etcd', endpoints: ['http://127.0.0.1:1'], weight: 1 };

/** Starts the keeper with a thread that only notes what it is told. */
function start(shards: readonly ShardSettings[]) {
  const progress = new SharedArrayBuffer(8);
  const told: unknown[] = [];
  const thread = {
    addWorker: (worker: number, port: MessagePort) => void told.push(['lane', worker, port]),
    setShards: (list: readonly ShardSettings[]) => void told.push(['shards', list]),
    stop: async () => void told.push('stop'),
  };
  const options = { shards, progress, onLog: () => undefined, onFailure: () => undefined };
  const keeper = startKeeper(options, (given) => {
    told.push(['start', given.shards]);
    return thread;
  });
  return { keeper, told, progress: new Int32Array(progress) };
}

it('starts its thread with the first shard in etcd, and hands it the workers', async () => {
  const { keeper, told } = start([embedded]);
  const { port1 } = new MessageChannel();
  keeper.addWorker(0, port1);
  keeper.setShards([embedded]);
  expect(told).toEqual([]);
  keeper.setShards([embedded, etcd]);
  keeper.setShards([etcd]);
  await keeper.stop();
  expect(told).toEqual([['start', [etcd]], ['lane', 0, port1], ['shards', [etcd]], 'stop']);
});

it('starts its thread at once for a shard in etcd', async () => {
  const { keeper, told } = start([etcd]);
  await keeper.stop();
  expect(told).toEqual([['start', [etcd]], 'stop']);
});

it('shows workers that the main thread makes progress, until it stops', async () => {
  vi.useFakeTimers();
  try {
    const { keeper, progress } = start([embedded]);
    vi.advanceTimersByTime(1_000);
    expect([...progress]).toEqual([0, 2]);
    await keeper.stop();
    vi.advanceTimersByTime(1_000);
    expect([...progress]).toEqual([0, 2]);
  } finally {
    vi.useRealTimers();
  }
});
