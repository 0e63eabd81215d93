/**
 * Small fixtures of the data that a released version leaves when it is killed: the files of the embedded
 * shards, and the keys of an etcd shard. Each is compared with that version's last listing of its locks. Most
 * fixtures share one of two listings, whose fencing tokens and revisions count from the fixture's token floor.
 * A fixture whose listing differs has its own.
 */
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { gunzipSync, gzipSync } from 'node:zlib';
import { expect } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { openEmbeddedStore } from '../../../../src/storage/embedded/store.ts';
import { openEtcdStore } from '../../../../src/storage/etcd/store.ts';
import { eachEntry, type ShardStore } from '../../../../src/storage/store.ts';
import { GROUP_CHECKPOINT_PREFIX, TERM_PREFIX } from '../../../../src/storage/slots/records.ts';
import { shardOn, type EtcdCluster } from '../../../../harness/servers/etcd.ts';
import { pause, startHoldfast, type HoldfastServer } from '../../../../harness/servers/holdfast.ts';
import { holdfastOf, provideRelease } from '../../../../harness/servers/release.ts';
import { HttpClient } from '../../http.ts';
import { folderOf } from './archives.ts';
import {
  fillJournal,
  listed,
  WIDE_SESSIONS,
  writeFirst,
  writeLater,
  writeWeighted,
  writeWideSession,
} from './locks.ts';
import { PARTS, type Records, writeRecords } from './records.ts';
import { prepareTwoShards } from '../../../two-shards.ts';

/** The time that a process needs to write checkpoints of the slots that it took over. */
const CHECKPOINTS_MS = 5_000;
const KEYS_A_TXN = 100;

const ownListingOf = (release: string, { etcd }: Place): string =>
  join(folderOf(release), etcd === undefined ? 'embedded.json' : 'etcd.json');
const floorFileOf = (release: string): string => join(folderOf(release), 'token-floor.txt');

interface Listed {
  readonly holders: readonly { readonly fencingToken: number }[];
}

/** Where to restore the data: into etcd if one is given, and otherwise into embedded shards in the folder. */
export interface Place {
  readonly folder: string;
  readonly etcd?: EtcdCluster;
}

export const FIRST_RELEASE = '97bb1a7';
const BEFORE_GROUP_CHECKPOINTS = [FIRST_RELEASE, '97d1ec6', 'b1265511'];
const BEFORE_WIDE_SESSIONS = [...BEFORE_GROUP_CHECKPOINTS, '71d64cba', 'd6d2a892', 'ab66955d', '46e1a7cf'];

/** These fixtures also have permits and a downgrade. */
export const hasGroupCheckpoints = (release: string): boolean => !BEFORE_GROUP_CHECKPOINTS.includes(release);
export const hasWideSessions = (release: string): boolean => !BEFORE_WIDE_SESSIONS.includes(release);

/** The files of a shard, by the extension of their fixture. Releases up to 0.10.0 have no commit log. */
const LOGS = Object.entries({ log: 'commits.log', dat: 'commits.dat' });
const FILES = [['mdb', 'data.mdb'], ...LOGS];

/** Returns the name of the release's commit log. A fixture that is still to be made has the current one. */
export function commitLogOf(release: string): string | undefined {
  const has = (extension: string): boolean => existsSync(join(folderOf(release), `s0.${extension}.gz`));
  return has('mdb') ? LOGS.find(([extension]) => has(extension))?.[1] : 'commits.dat';
}

const recordsFileOf = (release: string, { etcd }: Place): string =>
  join(folderOf(release), etcd === undefined ? 'embedded-records.json' : 'etcd-records.json');

/** Returns what `writeRecords` returned for each part, or nothing for a release before 0.12.0. */
export async function recordsOf(release: string, place: Place): Promise<Records[]> {
  const file = recordsFileOf(release, place);
  return existsSync(file) ? (JSON.parse(await readFile(file, 'utf8')) as Records[]) : [];
}

/** Whether the data began with a restore. backups.etcd.leases.full.test.ts has restores of etcd. */
export const hasTokenFloor = (release: string, { etcd }: Place): boolean =>
  hasGroupCheckpoints(release) && etcd === undefined;

/** Restores the fixture. Returns the result of `listed` at the time the fixture was made. */
export async function restore(release: string, place: Place): Promise<unknown[]> {
  const { folder, etcd } = place;
  if (!existsSync(join(folderOf(release), etcd === undefined ? 's0.mdb.gz' : 'etcd.txt.gz')))
    await make(release, place);
  else await (etcd === undefined ? restoreFiles(release, folder) : restoreKeys(release, etcd));
  const own = ownListingOf(release, place);
  return existsSync(own)
    ? (JSON.parse(await readFile(own, 'utf8')) as unknown[])
    : sharedListingOf(release, place);
}

async function sharedListingOf(release: string, place: Place): Promise<unknown[]> {
  const floor = hasTokenFloor(release, place) ? Number(await readFile(floorFileOf(release), 'utf8')) : 0;
  const name = hasGroupCheckpoints(release) ? 'listing-with-permits.json' : 'listing.json';
  return JSON.parse(await readFile(join(import.meta.dirname, name), 'utf8'), (key, value) =>
    key === 'fencingToken' || key === 'revision' ? floor + value : value,
  ) as unknown[];
}

async function make(release: string, place: Place): Promise<void> {
  const { path: program } = await provideRelease(release);
  const { folder, etcd } = place;
  const start = (): Promise<HoldfastServer> =>
    startHoldfast({ folder, program, args: ['--workers', '1'], ...(etcd && { etcd: [etcd.endpoints] }) });
  if (etcd === undefined) prepareTwoShards(join(folder, 'data'));
  if (hasTokenFloor(release, place)) {
    await (await start()).kill();
    for (const step of ['backup saved', 'restore saved --longest-ttl 1s'])
      await holdfastOf(program, ['shards', ...step.split(' '), '--data', 'data'], folder);
  }
  const first = await start();
  await writeFirst(new HttpClient(first.url));
  await writeWeighted(new HttpClient(first.url));
  await writeWideSession(new HttpClient(first.url), WIDE_SESSIONS[0]);
  const records = [await writeRecords(new HttpClient(first.url), PARTS[0])];
  await first.kill();
  const second = await start();
  const http = new HttpClient(second.url);
  await pause(CHECKPOINTS_MS);
  await writeLater(http);
  await fillJournal(http);
  records.push(await writeRecords(http, PARTS[1]));
  await writeWideSession(http, WIDE_SESSIONS[1]);
  const locks = await listed(http);
  await second.kill();
  await mkdir(folderOf(release), { recursive: true });
  await writeFile(recordsFileOf(release, place), `${JSON.stringify(records, null, 2)}\n`);
  if (hasTokenFloor(release, place)) {
    const tokens = (locks as Listed[]).flatMap(({ holders }) => holders.map((one) => one.fencingToken));
    await writeFile(floorFileOf(release), `${Math.min(...tokens) - 1}\n`);
  }
  if (!isDeepStrictEqual(locks, await sharedListingOf(release, place)))
    await writeFile(ownListingOf(release, place), `${JSON.stringify(locks, null, 2)}\n`);
  await (etcd === undefined ? saveFiles(release, folder) : saveKeys(release, etcd));
}

const SHARDS = ['s0', 's1'];

/** Returns how many group checkpoints each shard has. No server may run. */
export async function countGroupCheckpoints({ folder, etcd }: Place): Promise<number[]> {
  const embedded = (name: string) => openEmbeddedStore({ name, folder: join(folder, 'data', name) });
  const stores = etcd === undefined ? SHARDS.map(embedded) : [openEtcdStore(shardOn(etcd))];
  const counting = stores.map(async (store) => {
    let count = 0;
    await eachEntry(store, GROUP_CHECKPOINT_PREFIX, {}, () => void count++).finally(() => store.close());
    return count;
  });
  return Promise.all(counting);
}

async function saveFiles(release: string, folder: string): Promise<void> {
  for (const shard of SHARDS)
    for (const [extension, name] of FILES) {
      const path = join(folder, 'data', shard, name);
      if (!existsSync(path)) continue;
      const packed = gzipSync(await readFile(path), { level: 9 });
      await writeFile(join(folderOf(release), `${shard}.${extension}.gz`), packed);
    }
}

async function restoreFiles(release: string, folder: string): Promise<void> {
  for (const shard of SHARDS) {
    await mkdir(join(folder, 'data', shard), { recursive: true });
    for (const [extension, name] of FILES) {
      const path = join(folderOf(release), `${shard}.${extension}.gz`);
      if (existsSync(path))
        await writeFile(join(folder, 'data', shard, name), gunzipSync(await readFile(path)));
    }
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
    while (changes.length > 0) {
      let bytes = 0;
      const count = changes
        .slice(0, KEYS_A_TXN)
        .filter(({ value }) => (bytes += value.length) <= LIMITS.commitBytesMax).length;
      const txn = { compares: [], changes: changes.splice(0, Math.max(1, count)) };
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
