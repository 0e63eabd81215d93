import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import type { ShardSettings } from '../../src/platform/config/shards.ts';
import { FolderLockError, lockFolder } from '../../src/storage/embedded/folder-lock.ts';
import { DataFolderLock, sizeThreadPool } from '../../src/storage/local-shards.ts';
import { temporaryFolder } from '../../harness/servers/holdfast.ts';

const local: ShardSettings = { name: 's0', engine: 'embedded', endpoints: [], weight: 1 };
const shared: ShardSettings = { name: 's1', engine: 'etcd', endpoints: [], weight: 1 };

afterEach(() => void vi.unstubAllEnvs());

it('locks the data folder from the first local shard until the release', async () => {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  const data = join(folder.path, 'data');
  const lock = new DataFolderLock(data, { info: () => {}, warn: () => {} }, () => {});
  lock.acquireFor([shared]);
  expect(existsSync(data)).toBe(false);
  lock.acquireFor([shared, local]);
  lock.acquireFor([local]);
  expect(() => lockFolder(data)).toThrow(FolderLockError);
  await lock.release();
  await lock.release();
  lockFolder(data).release();
});

it.each([
  { workers: 3, shards: [shared], before: undefined, after: '4' },
  { workers: 3, shards: [local, local, shared], before: undefined, after: '10' },
  { workers: 2_000, shards: [local], before: undefined, after: '1024' },
  { workers: 3, shards: [local], before: '2', after: '2' },
])('sizes the thread pool to $after for $workers workers', ({ workers, shards, before, after }) => {
  vi.stubEnv('UV_THREADPOOL_SIZE', before);
  sizeThreadPool(workers, shards);
  expect(process.env['UV_THREADPOOL_SIZE']).toBe(after);
});
