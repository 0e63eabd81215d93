import { expect, it, onTestFinished, vi } from 'vitest';
import { KeeperLoop } from '../../../src/storage/keeper/loop.ts';
import { rejectWith, startMember } from '../etcd/fake-member.ts';
import { until } from '../../../harness/patience.ts';

it('reports every failed renewal, and logs only the first of a series', async () => {
  const port = await startMember((stream) => rejectWith(stream, 7, 'etcdserver: permission denied'));
  const shards = [
    { name: 's0', engine: 'etcd', endpoints: [`http://127.0.0.1:${port}`], weight: 1 },
  ] as const;
  const progress = new Int32Array(2);
  const log = vi.fn();
  const failed: string[] = [];
  const loop = new KeeperLoop(shards, progress, log, (shard) => failed.push(shard));
  onTestFinished(() => loop.close());
  loop.handle({ kind: 'keep', worker: 0, shard: 's0', lease: '1' });
  const failures = (): string[] => {
    // Only the leases of threads that make progress are renewed.
    progress.fill(progress[0] + 1);
    return failed.slice(0, 3);
  };
  await until(async () => expect(await failures()).toEqual(['s0', 's0', 's0']), { timeout: 20_000 });
  expect(log.mock.calls).toEqual([['warn', expect.stringContaining('cannot renew'), expect.anything()]]);
});
