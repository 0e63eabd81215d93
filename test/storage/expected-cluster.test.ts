import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { ShardSettings } from '../../src/platform/config/shards.ts';
import { openEmbeddedStore } from '../../src/storage/embedded/store.ts';
import { checkClusterId, checkExpectedCluster, recordCluster } from '../../src/storage/expected-cluster.ts';
import { PositionFiles } from '../../src/storage/position-files.ts';
import { ClusterUnreachable } from '../../src/storage/slots/bootstrap.ts';
import { EMPTY, haltShard } from '../../src/storage/slots/halt.ts';
import { ShardError, type ShardStore } from '../../src/storage/store.ts';
import { usePatientDisk } from './patient-disk.ts';

usePatientDisk();

const [ID, OTHER] = ['a'.repeat(16), 'b'.repeat(16)];
const SHARD: ShardSettings = { name: 's0', engine: 'etcd', endpoints: ['http://127.0.0.1:1'], weight: 1 };
const ELSEWHERE = { ...SHARD, endpoints: ['http://127.0.0.1:2'] };

let folder: string;
let data: string;
let store: ShardStore;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-expected-'));
  data = join(folder, 'data');
  store = openEmbeddedStore({ name: 's0', folder: join(folder, 'store') });
});
afterEach(async () => {
  await store.close();
  rmSync(folder, { recursive: true });
});

const check = (clusterId?: string): Promise<void> =>
  checkExpectedCluster([store], [SHARD], { data, clusterId, audit: join(data, 'audit') });
const writePosition = (): Promise<void> =>
  new PositionFiles(data).write({ id: ID, restores: 0, revision: 9 });

function touch(subfolder: string, file: string): void {
  mkdirSync(join(data, subfolder), { recursive: true });
  writeFileSync(join(data, subfolder, file), '');
}

it.each<[string, () => unknown, string]>([
  ['a recorded cluster', () => recordCluster(ID, [SHARD], data), 'delete .*positions'],
  ['a record with other endpoints', () => recordCluster(ID, [ELSEWHERE], data), 'delete .*positions'],
  ['a damaged record', () => touch('positions', `cluster-${ID}.json`), 'delete .*positions'],
  ['a position of an older version', writePosition, 'delete .*positions'],
  ['an audit log', () => touch('audit', 'data.mdb'), 'move .*audit'],
  ['the halt by a running process', () => haltShard(store, EMPTY), 'delete all keys'],
])('rejects empty shards after %s, and names both ways out', async (_, leaveEvidence, removal) => {
  await check();
  await leaveEvidence();
  await expect(check()).rejects.toThrow(new RegExp(`are empty.*bring the data back.*start over.*${removal}`));
});

it('with a configured id, rejects empty shards and waits for unreachable ones', async () => {
  await expect(check(ID)).rejects.toThrow('unset --cluster-id');
  vi.spyOn(store, 'range').mockRejectedValue(new ShardError('rejected', 'down'));
  await expect(check(ID)).rejects.toThrow(ClusterUnreachable);
});

it('allows a first start on etcd with a folder that has had only embedded shards', async () => {
  await writePosition();
  touch('s0', 'data.mdb');
  await expect(check()).resolves.toBeUndefined();
  await recordCluster(ID, [{ ...SHARD, engine: 'embedded', endpoints: [] }], data);
  await expect(check()).resolves.toBeUndefined();
  // The running process was given another shard.
  await new PositionFiles(data).write({ id: OTHER, restores: 0, revision: 9 });
  await expect(check()).rejects.toThrow('an earlier cluster');
});

it('rejects another cluster on the same shards, until a restore has recorded it', async () => {
  const sources = { data, clusterId: undefined };
  await expect(checkClusterId(OTHER, [SHARD], { data, clusterId: ID })).rejects.toThrow(
    `expect cluster ${ID}`,
  );
  await recordCluster(ID, [SHARD], data);
  await expect(checkClusterId(OTHER, [SHARD], sources)).rejects.toThrow(`cluster ${ID} ran on them`);
  await checkClusterId(OTHER, [ELSEWHERE], sources);
  await recordCluster(OTHER, [SHARD], data);
  await checkClusterId(OTHER, [SHARD], sources);
});
