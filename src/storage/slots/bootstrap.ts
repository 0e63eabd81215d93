/**
 * Creates a cluster, or checks an existing one: its shards, and the shard of each
 * slot.
 *
 *   no records ──► `cluster` record in the first shard (a transaction decides which process wins)
 *     ──► `cluster` records of the other shards and all slot records, by the plan
 *         in that first record, not by this process's own file
 *     ──► a TTL record in each shard: no lock has been granted yet (storage/slots/longest-ttl.ts)
 *     ──► every cluster record gets `born: true`
 *
 * If a process dies halfway, the next one continues. Once any shard is marked `born`, a shard without a
 * cluster record has lost its data if it is an initial or added shard that no operator has removed.
 * Continuing would grant locks that are still held, or leave slots without an owner, so the process does
 * not start.
 */
import type { ShardsFile } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import { ShardError, type Change, type Compare, type ShardStore } from '../store.ts';
import { CLUSTER_FORMAT } from './formats.ts';
import { EMPTY } from './halt.ts';
import {
  CLUSTER_KEY,
  decodeClusterRecord,
  encodeRecord,
  HALTED_KEY,
  NEW_SLOT,
  PLAN_KEY,
  probeKey,
  slotKey,
  type ClusterRecord,
} from './records.ts';
import { placeMembers } from './membership.ts';
import { slotsOf } from './places.ts';
import { shardOf } from './rendezvous.ts';
import { decodePlan, hasShard } from './shards-plan.ts';
import { atStage, type Stage } from './upgrade.ts';
import { recordBootstrap } from './longest-ttl.ts';
import { within } from '../../platform/clock.ts';

export interface ClusterFile extends ShardsFile {
  /** A new cluster gets a format on which the previous release can start. */
  readonly allowsRollback?: boolean;
}

/** The shards contradict each other or the settings of this process. The process must not start. */
export class ClusterMismatch extends Error {
  override readonly name = 'ClusterMismatch';
}

/** Too few shards responded. Another attempt may succeed. */
export class ClusterUnreachable extends Error {
  override readonly name = 'ClusterUnreachable';
  /** The error of each shard, by the shard's name. */
  readonly failures: ReadonlyMap<string, ShardError>;

  constructor(failures: ReadonlyMap<string, ShardError>) {
    super(`no response from shard ${[...failures.keys()].join(', ')}`);
    this.failures = failures;
  }
}

/** The unit that is opened together: a whole cluster, or one of its places. */
export interface Part {
  readonly slots: number;
  /** The shards over which the slots are spread at bootstrap. */
  readonly birth: ClusterRecord['birth'];
  /** The stage of the upgrade in the records of a new part. */
  readonly stage: Stage;
  /** The fields that the cluster records of this place share with those of other places. */
  readonly shared?: Pick<ClusterRecord, 'format' | 'place' | 'places'> & Partial<ClusterRecord>;
  /** The part is known to have been bootstrapped. If all its shards are empty, they have lost their data. */
  readonly wasBootstrapped?: boolean;
  /** Runs before slots are created. Without it, or without a result, their counters start at 0. */
  readonly prepare?: () => Promise<FirstState | undefined>;
}

/** Returns the changes that create a slot. Every slot has the same number of them. */
export type FirstState = (slot: number) => Change[];

const EMPTY_STATE: FirstState = (slot) => [{ put: slotKey(slot), value: encodeRecord(NEW_SLOT) }];

interface Found {
  readonly store: ShardStore;
  readonly record: ClusterRecord | undefined;
  /** The id of the store's own cluster (`Page.cluster`). */
  readonly storeId: string | undefined;
}

/**
 * Makes sure that the cluster exists and that it consists of these shards.
 * @returns the cluster record. Only its field `shard` differs between shards
 * @throws ClusterMismatch, ClusterUnreachable
 */
export async function openCluster(
  stores: readonly ShardStore[],
  file: ClusterFile,
  randomHex: (bytes: number) => string,
): Promise<ClusterRecord> {
  const birth = file.shards.map(({ name, weight }) => ({ name, weight }));
  return openPart(stores, { slots: file.slots, birth, stage: firstStage(file) }, randomHex);
}

export function firstStage({ allowsRollback }: ClusterFile): Stage {
  return allowsRollback === true ? 'open' : 'final';
}

/** Like `openCluster`, for one part, such as the shards of one place. */
export async function openPart(
  stores: readonly ShardStore[],
  part: Part,
  randomHex: (bytes: number) => string,
): Promise<ClusterRecord> {
  const { found, failures } = await readAll(stores);
  let known = found.filter((f) => f.record !== undefined).map((f) => f.record!);
  if (known.length === 0 && failures.size > 0) throw new ClusterUnreachable(failures);
  if (known.length < found.length) await checkDistinct(found, randomHex);
  if (part.wasBootstrapped && !known.some(({ born }) => born))
    throw await whyEmpty(stores[0], part.shared!.id!);
  if (known.length === 0) known = [await createCluster(stores, part, randomHex)];
  for (const record of known) checkSame(known[0], record);
  const cluster = known[0];
  if (cluster.place !== part.shared?.place) throw otherPlace(cluster, part);
  if (cluster.slots !== part.slots) {
    throw new ClusterMismatch(`the cluster has ${cluster.slots} slots, the shards file says ${part.slots}`);
  }
  const born = known.some((record) => record.born);
  for (const { store, record } of found) {
    if (record !== undefined && record.shard !== store.name) {
      throw new ClusterMismatch(
        `shard ${store.name} is not there: its endpoints or its folder hold the data of shard ${record.shard}`,
      );
    }
    if (record !== undefined) continue;
    if (born && (await wasMember(store, cluster, found)))
      await asUnreachable(store, checkHalted(store, cluster));
    // An unreachable shard may hold the only evidence that the empty shard had slots.
    else if (!born || failures.size === 0) await asUnreachable(store, addShard(store, cluster, born));
  }
  if (born) return cluster;
  checkFirstShards(stores, cluster);
  if (failures.size > 0) throw new ClusterUnreachable(failures);
  await createSlotRecords(stores, cluster, (await part.prepare?.()) ?? EMPTY_STATE);
  for (const store of stores) await asUnreachable(store, recordBootstrap(store));
  for (const store of stores) await asUnreachable(store, markBootstrapped(store));
  return { ...cluster, born: true };
}

export async function readAll(
  stores: readonly ShardStore[],
): Promise<{ found: Found[]; failures: Map<string, ShardError> }> {
  const found: Found[] = [];
  const failures = new Map<string, ShardError>();
  await Promise.all(
    stores.map(async (store) => {
      try {
        const read = store.range(CLUSTER_KEY, `${CLUSTER_KEY}\0`, { limit: 1 });
        const { entries, cluster } = await respondsSoon(store, read);
        const record = entries.length === 0 ? undefined : readRecord(store, entries[0].value);
        found.push({ store, record, storeId: cluster });
      } catch (error) {
        if (!(error instanceof ShardError)) throw error;
        failures.set(store.name, error);
      }
    }),
  );
  found.sort((a, b) => stores.indexOf(a.store) - stores.indexOf(b.store));
  return { found, failures };
}

/** When each shard last timed out. Reads that follow soon after get a shorter timeout. */
const lateAt = new WeakMap<ShardStore, number>();

/** Limits a read during startup. Rejects with a ShardError if the shard takes too long. */
export function respondsSoon<T>(store: ShardStore, read: Promise<T>): Promise<T> {
  const wasLate = performance.now() - (lateAt.get(store) ?? -Infinity) < 4 * LIMITS.openingReadMs;
  const mostMs = wasLate ? LIMITS.openingReadMs / 8 : LIMITS.openingReadMs;
  return within(mostMs, read, () => {
    if (!wasLate) lateAt.set(store, performance.now());
    throw new ShardError('rejected', `${store.name}: no response within ${mostMs} ms`, {
      reason: 'no_answer',
    });
  });
}

/**
 * Two shards may be the same etcd under two names; each would then use the other's
 * records as its own. Different cluster ids prove that two etcds differ, but equal
 * ids do not prove that they are the same: every etcd with default settings has the
 * same id. So this writes a key to one shard and looks for it in the others.
 */
async function checkDistinct(found: readonly Found[], randomHex: (bytes: number) => string): Promise<void> {
  for (const [i, a] of found.entries()) {
    const others = found.slice(i + 1).flatMap(({ store, storeId }) => (storeId === a.storeId ? [store] : []));
    if (a.storeId === undefined || others.length === 0) continue;
    const same = await asUnreachable(a.store, findSameEtcd(a.store, others, randomHex(8)));
    if (same === undefined) continue;
    throw new ClusterMismatch(
      `shards ${a.store.name} and ${same.name} are the same etcd cluster (${a.storeId}): each shard needs its own`,
    );
  }
}

async function findSameEtcd(
  a: ShardStore,
  others: readonly ShardStore[],
  nonce: string,
): Promise<ShardStore | undefined> {
  const key = probeKey(nonce);
  // The lease removes the key even if this process dies.
  const lease = await a.grantLease(LIMITS.leaseTtlMs);
  await a.txn({ compares: [], changes: [{ put: key, value: new Uint8Array(0), lease }] });
  try {
    const probes = await Promise.all(others.map((store) => asUnreachable(store, store.get(key))));
    return others.find((_, i) => probes[i] !== undefined);
  } finally {
    await a.revokeLease(lease).catch(() => undefined);
  }
}

function readRecord(store: ShardStore, value: Uint8Array): ClusterRecord {
  try {
    return decodeClusterRecord(value);
  } catch (error) {
    throw new ClusterMismatch(`shard ${store.name}: its cluster record can't be read: ${String(error)}`);
  }
}

/**
 * Turns a failure of the shard into ClusterUnreachable, so that the caller retries and continues from
 * there.
 */
export async function asUnreachable<T>(store: ShardStore, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof ShardError) throw new ClusterUnreachable(new Map([[store.name, error]]));
    throw error;
  }
}

function checkSame(a: ClusterRecord, b: ClusterRecord): void {
  if (b.format > CLUSTER_FORMAT)
    throw new ClusterMismatch(
      `shard ${b.shard} has format ${b.format}, but this version supports only up to ${CLUSTER_FORMAT}`,
    );
  if (a.id !== b.id) {
    throw new ClusterMismatch(
      `shards ${a.shard} and ${b.shard} belong to different clusters (${a.id}, ${b.id})`,
    );
  }
  if (a.place !== b.place)
    throw new ClusterMismatch(
      `shards ${a.shard} and ${b.shard} belong to different places (${a.place}, ${b.place})`,
    );
  if (a.slots !== b.slots || a.hash !== b.hash || a.hashKey !== b.hashKey) {
    throw new ClusterMismatch(`shards ${a.shard} and ${b.shard} disagree on slots or hash`);
  }
}

/** Writes the first cluster record, or reads it if another process was first. */
async function createCluster(
  stores: readonly ShardStore[],
  { slots, birth, shared, stage }: Part,
  randomHex: (bytes: number) => string,
): Promise<ClusterRecord> {
  const first = [...stores].sort((a, b) => (a.name < b.name ? -1 : 1))[0];
  const record: ClusterRecord = {
    format: 1,
    id: randomHex(8),
    slots,
    hash: 'halfsiphash-1-3',
    hashKey: randomHex(8),
    secret: randomHex(32),
    shard: first.name,
    birth,
    born: false,
    ...shared,
  };
  return asUnreachable(first, create(first, atStage(record, stage)));
}

async function create(store: ShardStore, record: ClusterRecord): Promise<ClusterRecord> {
  const result = await store.txn({
    compares: [{ key: CLUSTER_KEY, modRevision: 0 }],
    changes: [{ put: CLUSTER_KEY, value: encodeRecord(record) }],
    orElseGet: [CLUSTER_KEY],
  });
  return result.succeeded ? record : decodeClusterRecord(result.found[0].value);
}

/**
 * Whether the shard is in the newest plan that an operator applied or, if no plan covers its place, one of the
 * initial shards. The name of an initial shard that was removed is free for a new one.
 */
async function wasMember(
  { name }: ShardStore,
  cluster: ClusterRecord,
  found: readonly Found[],
): Promise<boolean> {
  const copies = await Promise.all(found.map(({ store }) => asUnreachable(store, store.get(PLAN_KEY))));
  const plans = copies.flatMap((copy) => (copy && decodePlan(copy.value)) ?? []);
  const [plan] = plans.sort((a, b) => b.version - a.version);
  if (plan !== undefined) return hasShard(plan, name) || placeMembers(cluster, plan).includes(name);
  return cluster.birth.some((shard) => shard.name === name);
}

/**
 * A shard without a cluster record is tolerated if it is halted: it is not served, and an operator may
 * declare it lost.
 */
async function checkHalted(store: ShardStore, cluster: ClusterRecord): Promise<void> {
  if ((await store.get(HALTED_KEY)) !== undefined) return;
  // An operator may have added the shard since its record was read.
  if ((await store.get(CLUSTER_KEY)) === undefined) throw lostData(store, cluster.id);
}

/** A bootstrap that another process began can be finished only with all of its shards. */
function checkFirstShards(stores: readonly ShardStore[], { birth }: ClusterRecord): void {
  const missing = birth.filter(
    ({ name, weight }) => weight > 0 && !stores.some((store) => store.name === name),
  );
  if (missing.length > 0) throw missingShards(missing.map(({ name }) => name));
}

/** The error for shards that have slots, but no lines in the shards file. */
export function missingShards(names: readonly string[]): ClusterMismatch {
  return new ClusterMismatch(
    `the shards file lacks shard ${names.join(', ')}, whose slots would go unserved: put the lines back. ` +
      'To remove a shard, give it weight 0 and run holdfast shards apply; when it has no slots, delete its lines and apply again',
  );
}

/** Creates the cluster record of a new shard. */
async function addShard(store: ShardStore, cluster: ClusterRecord, born: boolean): Promise<void> {
  checkSame(cluster, await create(store, { ...cluster, shard: store.name, born }));
}

/** Returns the error for a bootstrapped place whose first shard has no data. */
async function whyEmpty(store: ShardStore, cluster: string): Promise<Error> {
  // A halted shard is waiting to be declared lost, or an operator is doing that now.
  if ((await asUnreachable(store, store.get(HALTED_KEY))) === undefined) return lostData(store, cluster);
  return new ClusterUnreachable(new Map([[store.name, new ShardError('rejected', `halted: ${EMPTY}`)]]));
}

function lostData({ name, engine }: ShardStore, cluster: string): ClusterMismatch {
  return new ClusterMismatch(
    `shard ${name} belongs to cluster ${cluster} but is empty: it lost its data, ${engine.emptyStoreAdvice(name)}`,
  );
}

function otherPlace({ shard, place, places = [] }: ClusterRecord, { shared }: Part): ClusterMismatch {
  const names = places.map(({ name }) => name).join(', ');
  if (shared === undefined)
    return new ClusterMismatch(`the cluster has the places ${names}, the shards file has none`);
  return new ClusterMismatch(
    `shard ${shard} belongs to place ${place}, the shards file says ${shared.place}`,
  );
}

/** Creates the missing slot records of all shards. @throws ClusterUnreachable */
async function createSlotRecords(
  stores: readonly ShardStore[],
  cluster: ClusterRecord,
  state: FirstState,
): Promise<void> {
  const slots = slotsOf(cluster);
  const targets = slots.map((slot) => shardOf(slot, cluster.birth));
  const step = Math.floor((LIMITS.txnOpsMax - 1) / state(0).length);
  for (const store of stores) {
    const own = slots.filter((_, i) => targets[i] === store.name);
    const creations: Promise<void>[] = [];
    for (let at = 0; at < own.length; at += step)
      creations.push(createSomeSlotRecords(store, own.slice(at, at + step), state));
    await asUnreachable(store, Promise.all(creations));
  }
}

/** Keeps the records that another process has created meanwhile. */
async function createSomeSlotRecords(
  store: ShardStore,
  slots: readonly number[],
  state: FirstState,
): Promise<void> {
  for (let missing = slots; missing.length > 0;) {
    const keys = missing.map(slotKey);
    const compares: Compare[] = keys.map((key) => ({ key, modRevision: 0 }));
    const { succeeded, found } = await store.txn({
      compares,
      changes: missing.flatMap(state),
      orElseGet: keys,
    });
    if (succeeded) return;
    const there = new Set(found.map(({ key }) => key));
    missing = missing.filter((slot) => !there.has(slotKey(slot)));
  }
}

/** Opening the cluster passes over a new shard that does not respond. @throws ShardError */
export async function checkAllJoined(stores: readonly ShardStore[]): Promise<void> {
  for (const store of stores)
    if ((await store.get(CLUSTER_KEY)) === undefined)
      throw new ShardError('rejected', `shard ${store.name} has not joined the cluster yet: try again`);
}

async function markBootstrapped(store: ShardStore): Promise<void> {
  await changeRecord(store, (record) => (record.born ? record : { ...record, born: true }));
}

/**
 * Changes a shard's cluster record. `change` returns the same object if nothing needs writing. A conflict
 * is ignored, because another process may be making the same change.
 */
export async function changeRecord(
  store: ShardStore,
  change: (record: ClusterRecord) => ClusterRecord,
): Promise<void> {
  const entry = await store.get(CLUSTER_KEY);
  if (entry === undefined) throw new ClusterMismatch(`shard ${store.name} lost its cluster record`);
  const record = decodeClusterRecord(entry.value);
  const changed = change(record);
  if (changed === record) return;
  await store.txn({
    compares: [{ key: CLUSTER_KEY, modRevision: entry.modRevision }],
    changes: [{ put: CLUSTER_KEY, value: encodeRecord(changed) }],
  });
}
