/**
 * Small fixtures of the data that a released version leaves when it is killed: the files of the embedded
 * shards, and the keys of an etcd shard. Each comes with that version's last listing of its locks.
 *
 * To regenerate a fixture, delete its files. The test recreates missing fixtures with the released version.
 */
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { expect } from 'vitest';
import { openEtcdStore } from '../../../../src/storage/etcd/store.ts';
import { eachEntry, type ShardStore } from '../../../../src/storage/store.ts';
import { TERM_PREFIX } from '../../../../src/storage/slots/records.ts';
import { shardOn, type EtcdCluster } from '../../../servers/etcd.ts';
import { pause, startHoldfast, type HoldfastServer } from '../../../servers/holdfast.ts';
import { provideRelease } from '../../../servers/release.ts';
import { HttpClient } from '../../http.ts';
import { listed, writeFirst, writeLater } from './locks.ts';

/** The time that a process needs to write checkpoints of the slots that it took over. */
const CHECKPOINTS_MS = 5_000;
const KEYS_A_TXN = 100;

const folderOf = (release: string): string => join(import.meta.dirname, release);

/** Where to restore the data: into etcd if one is given, and otherwise into embedded shards in the folder. */
export interface Place {
  readonly folder: string;
  readonly etcd?: EtcdCluster;
}

/** Restores the fixture. Returns the result of `listed` at the time the fixture was made. */
export async function restore(release: string, place: Place): Promise<unknown[]> {
  const kind = place.etcd === undefined ? 'embedded' : 'etcd';
  const locks = join(folderOf(release), `${kind}.json`);
  if (!existsSync(locks)) {
    await mkdir(folderOf(release), { recursive: true });
    await writeFile(locks, `${JSON.stringify(await make(release, place), null, 2)}\n`);
  } else if (place.etcd === undefined) await restoreFiles(release, place.folder);
  else await restoreKeys(release, place.etcd);
  return JSON.parse(await readFile(locks, 'utf8')) as unknown[];
}

async function make(release: string, place: Place): Promise<unknown[]> {
  const { path: program } = await provideRelease(release);
  const { folder, etcd } = place;
  const start = (): Promise<HoldfastServer> =>
    startHoldfast({ folder, program, ...(etcd && { etcd: [etcd.endpoints] }) });
  const first = await start();
  await writeFirst(new HttpClient(first.url));
  await first.kill();
  const second = await start();
  const http = new HttpClient(second.url);
  await pause(CHECKPOINTS_MS);
  await writeLater(http);
  const locks = await listed(http);
  await second.kill();
  await (etcd === undefined ? saveFiles(release, folder) : saveKeys(release, etcd));
  return locks;
}

const SHARDS = ['s0', 's1'];

async function saveFiles(release: string, folder: string): Promise<void> {
  for (const shard of SHARDS) {
    const data = await readFile(join(folder, 'data', shard, 'data.mdb'));
    await writeFile(join(folderOf(release), `${shard}.mdb.gz`), gzipSync(data, { level: 9 }));
  }
}

async function restoreFiles(release: string, folder: string): Promise<void> {
  for (const shard of SHARDS) {
    await mkdir(join(folder, 'data', shard), { recursive: true });
    const data = gunzipSync(await readFile(join(folderOf(release), `${shard}.mdb.gz`)));
    await writeFile(join(folder, 'data', shard, 'data.mdb'), data);
  }
}

/** Omits the term keys, because their leases end with the processes. */
async function saveKeys(release: string, cluster: EtcdCluster): Promise<void> {
  const lines: string[] = [];
  await withStore(cluster, (store) =>
    eachEntry(store, 'holdfast/', {}, ({ key, value }) => {
      if (!key.startsWith(TERM_PREFIX)) lines.push(`${key} ${Buffer.from(value).toString('base64')}\n`);
    }),
  );
  await writeFile(join(folderOf(release), 'etcd.txt.gz'), gzipSync(lines.join(''), { level: 9 }));
}

async function restoreKeys(release: string, cluster: EtcdCluster): Promise<void> {
  const text = gunzipSync(await readFile(join(folderOf(release), 'etcd.txt.gz'))).toString();
  const changes = text
    .trimEnd()
    .split('\n')
    .map((line) => line.split(' '))
    .map(([key, value]) => ({ put: key, value: Buffer.from(value, 'base64') }));
  await withStore(cluster, async (store) => {
    for (let at = 0; at < changes.length; at += KEYS_A_TXN) {
      const txn = { compares: [], changes: changes.slice(at, at + KEYS_A_TXN) };
      expect((await store.txn(txn)).succeeded).toBe(true);
    }
  });
}

async function withStore(cluster: EtcdCluster, use: (store: ShardStore) => Promise<void>): Promise<void> {
  const store = openEtcdStore(shardOn(cluster));
  try {
    await use(store);
  } finally {
    await store.close();
  }
}
