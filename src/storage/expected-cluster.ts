/**
 * Tells a first start from a cluster that has lost its data. Empty shards look the same in both cases, so
 * this looks for evidence of an earlier cluster elsewhere: in the settings, in the data and audit folders,
 * and in what a running process has written to the empty shards.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import type { Settings } from '../platform/config/settings.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import { dataFileOf } from './embedded/data-file.ts';
import { isSharedShard } from './engines.ts';
import { replaceFile } from './owned-files.ts';
import { PositionFiles } from './position-files.ts';
import { asUnreachable, ClusterMismatch, ClusterUnreachable, readAll } from './slots/bootstrap.ts';
import { CLUSTER_KEY, HALTED_KEY, SLOT_PREFIX } from './slots/records.ts';
import { prefixEnd, type ShardStore } from './store.ts';

type Sources = Pick<Settings, 'data' | 'clusterId'> & Partial<Pick<Settings, 'audit'>>;

interface Evidence {
  readonly fact: string;
  /** How an operator who wants to start over removes it. */
  readonly removal: string;
}

const FILE_PREFIX = 'cluster-';
const usedShards = z.array(
  z.object({ name: z.string(), engine: z.string(), endpoints: z.array(z.string()) }),
);
type UsedShard = z.infer<typeof usedShards>[number];

/** A cluster that a process with this data folder has served. */
interface UsedCluster {
  readonly id: string;
  /** Undefined if the file is damaged. It then counts for any shards. */
  readonly shards: readonly UsedShard[] | undefined;
}

/**
 * Call this before a cluster may be created. It only reads.
 * @param stores a local shard without a store counts as empty if it has no data file
 * @throws ClusterMismatch, ClusterUnreachable
 */
export async function checkExpectedCluster(
  stores: readonly ShardStore[],
  shards: readonly ShardSettings[],
  sources: Sources,
): Promise<void> {
  // One shard with data is enough, so a distant or frozen shard does not delay a normal start.
  const reads = stores.map((store) => readAll([store]));
  const id = await new Promise<string | undefined>((resolve, reject) => {
    const offers = reads.map(async (read) => {
      for (const { record } of (await read).found) if (record !== undefined) resolve(record.id);
    });
    Promise.all(offers).then(() => resolve(undefined), reject);
  });
  if (id !== undefined) return checkClusterId(id, shards, sources);
  const results = await Promise.all(reads);
  const found = results.flatMap((result) => result.found);
  const failures = new Map(results.flatMap((result) => [...result.failures]));
  const unopened = shards.filter((shard) => !stores.some(({ name }) => name === shard.name));
  const mayHaveData = unopened.some((shard) => isSharedShard(shard) || hasDataFile(sources.data, shard.name));
  if (mayHaveData) return;
  const evidence = [...inSettings(sources), ...(await inFolders(shards, sources))];
  for (const { store } of found) evidence.push(...(await asUnreachable(store, inStore(store))));
  if (evidence.length === 0) return;
  if (failures.size > 0) throw new ClusterUnreachable(failures);
  throw mismatch('the shards are empty', evidence);
}

/**
 * Rejects a cluster that has replaced the expected one, as when a process without evidence was the first to
 * find the shards empty.
 * @throws ClusterMismatch
 */
export async function checkClusterId(
  id: string,
  shards: readonly ShardSettings[],
  sources: Sources,
): Promise<void> {
  const evidence = sources.clusterId === id ? [] : inSettings(sources);
  const replaced = await replacedBy(id, shards, sources.data);
  if (replaced.length > 0) evidence.push(inPositions(sources.data, replaced));
  if (evidence.length > 0) throw mismatch(`the shards have the data of cluster ${id}`, evidence);
}

/** Records in the data folder that these shards belong to this cluster, and to no other. */
export async function recordCluster(
  id: string,
  shards: readonly ShardSettings[],
  data: string,
): Promise<void> {
  await replaceFile(fileOf(data, id), JSON.stringify(usedShards.parse(shards)));
  for (const other of await replacedBy(id, shards, data)) await rm(fileOf(data, other.id), { force: true });
}

/** Returns the ids of the clusters that a process with this data folder has served. */
export function usedClusterIds(data: string): Promise<string[]> {
  return new PositionFiles(data).ids(FILE_PREFIX);
}

/**
 * Whether the data folder records that a process has served this local shard. It is synchronous, because a start
 * needs the result before it may use libuv's thread pool (`sizeThreadPool`).
 */
export function hasUsedLocalShard(data: string, name: string): boolean {
  const { folder } = new PositionFiles(data);
  try {
    return readdirSync(folder)
      .filter((file) => file.startsWith(FILE_PREFIX) && file.endsWith('.json'))
      .flatMap((file) => usedShards.parse(JSON.parse(readFileSync(join(folder, file), 'utf8'))))
      .some((shard) => shard.name === name && shard.engine === 'embedded');
  } catch {
    // Without a readable record, the cluster record in the other shards still reveals a missing one.
    return false;
  }
}

function mismatch(problem: string, evidence: readonly Evidence[]): ClusterMismatch {
  return new ClusterMismatch(
    `${problem}, but ${evidence.map(({ fact }) => fact).join(', and ')}. ` +
      'Serving them could grant held locks again, with lower fencing tokens. ' +
      'Either bring the data back: mount its disk, correct the endpoints or --data, or restore a backup (holdfast shards restore). ' +
      `Or start over on purpose: stop all processes and clients, and ${evidence.map(({ removal }) => removal).join(' and ')} ` +
      '(docs/operating/recovery.md, "All shards are empty")',
  );
}

function inSettings({ clusterId }: Sources): Evidence[] {
  if (clusterId === undefined) return [];
  const removal = 'unset --cluster-id (HOLDFAST_CLUSTER_ID)';
  return [{ fact: `the settings expect cluster ${clusterId}`, removal }];
}

async function inFolders(shards: readonly ShardSettings[], { data, audit }: Sources): Promise<Evidence[]> {
  const evidence: Evidence[] = [];
  const used = await readUsed(data);
  // The name counts too, because an empty etcd at a new address may be a typo, or a replacement machine.
  const here = used.filter((one) => overlaps(one, shards, (a, b) => a.name === b.name || isSameStore(a, b)));
  if (here.length > 0 || (await hasUnknownPositions(shards, used, data)))
    evidence.push(inPositions(data, here));
  if (audit !== undefined && existsSync(dataFileOf(audit)))
    evidence.push({
      fact: `the audit folder ${audit} has the log of another cluster`,
      removal: `move ${audit} away`,
    });
  return evidence;
}

function inPositions(data: string, clusters: readonly UsedCluster[]): Evidence {
  const { folder } = new PositionFiles(data);
  const which = clusters.length === 0 ? 'an earlier cluster' : `cluster ${clusters[0].id}`;
  return { fact: `${folder} shows that ${which} ran on them`, removal: `delete ${folder}` };
}

/**
 * Shards that an older version served, or that were added since the last start, have left only positions,
 * which don't name them. Those count unless other recorded shards or unused embedded ones explain them all.
 */
async function hasUnknownPositions(
  shards: readonly ShardSettings[],
  used: readonly UsedCluster[],
  data: string,
): Promise<boolean> {
  const { length } = await new PositionFiles(data).ids();
  if (length <= used.flatMap((one) => one.shards ?? []).length) return false;
  const local = shards.filter((shard) => !isSharedShard(shard)).map(({ name }) => name);
  const unused = (await readdir(data)).filter((name) => !local.includes(name) && hasDataFile(data, name));
  return length > unused.length;
}

/** A running process halts a shard that it finds empty. Slot records remain if only some keys were deleted. */
async function inStore(store: ShardStore): Promise<Evidence[]> {
  const { entries } = await store.range(SLOT_PREFIX, prefixEnd(SLOT_PREFIX), { limit: 1, keysOnly: true });
  if (entries.length === 0 && (await store.get(HALTED_KEY)) === undefined) return [];
  // Another process may be creating the cluster right now.
  if ((await store.get(CLUSTER_KEY)) !== undefined) return [];
  const removal = `delete all keys under holdfast/ in shard ${store.name}`;
  return [{ fact: `an earlier cluster has left keys in shard ${store.name}`, removal }];
}

async function replacedBy(
  id: string,
  shards: readonly ShardSettings[],
  data: string,
): Promise<UsedCluster[]> {
  return (await readUsed(data)).filter((one) => one.id !== id && overlaps(one, shards, isSameStore));
}

async function readUsed(data: string): Promise<UsedCluster[]> {
  const read = async (id: string): Promise<UsedCluster> => {
    try {
      return { id, shards: usedShards.parse(JSON.parse(await readFile(fileOf(data, id), 'utf8'))) };
    } catch {
      return { id, shards: undefined };
    }
  };
  return Promise.all((await usedClusterIds(data)).map(read));
}

function overlaps(used: UsedCluster, shards: readonly ShardSettings[], isSame: typeof isSameStore): boolean {
  return used.shards?.some((a) => shards.some((b) => a.engine === b.engine && isSame(a, b))) ?? true;
}

function isSameStore(used: UsedShard, shard: ShardSettings): boolean {
  if (!isSharedShard(shard)) return used.name === shard.name;
  return used.endpoints.some((endpoint) => shard.endpoints.includes(endpoint));
}

function hasDataFile(data: string, shard: string): boolean {
  return existsSync(dataFileOf(join(data, shard)));
}

function fileOf(data: string, id: string): string {
  return join(new PositionFiles(data).folder, `${FILE_PREFIX}${id}.json`);
}
