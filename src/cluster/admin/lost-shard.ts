/**
 * Recreates the slots of a shard that an operator has declared lost. The shard's store must have been
 * replaced by an empty one.
 *
 *   empty ──► halted, with a cluster record that has `born: false`
 *     ──► all workers give up the lost shard, so a slot that was just leaving it has
 *         either arrived in another shard or never will
 *     ──► the other shards show how long clients may still rely on its locks (lost-locks.ts)
 *     ──► each slot that is in no other shard is recreated empty, with a raised counter
 *     ──► `born: true`; workers serve the shard once all lost locks must have expired
 *
 * If the procedure is interrupted, it can be run again from the start.
 */
import type { Clock } from '../../platform/clock.ts';
import type { Change, ShardStore } from '../../storage/store.ts';
import { eachEntry } from '../../storage/store.ts';
import { EMPTY, haltShard } from '../../storage/slots/halt.ts';
import { requestGiveUp } from '../../storage/slots/lost-shard.ts';
import {
  CLUSTER_KEY,
  type ClusterRecord,
  decodeClusterRecord,
  decodeHalted,
  encodeRecord,
  HALTED_KEY,
  PLAN_KEY,
  SLOT_PREFIX,
} from '../../storage/slots/records.ts';
import { encodePlan } from '../../storage/slots/shards-plan.ts';
import { untilFreeMs } from '../../storage/slots/longest-ttl.ts';
import { type Wait, waitForLocks } from './lost-locks.ts';
import { readPlan } from './plan-copies.ts';
import { acceptRestored, hasData, type RestoreOptions } from './restored-shard.ts';
import { ShardChanged } from './packed-writer.ts';

/**
 * A shard that was alone in its place held the only count of its restores. The lost count is assumed to be
 * below this.
 */
const RESTORES_ALONE = 1_024;

/** The shard can't be declared lost. */
export class NotLost extends Error {
  override readonly name = 'NotLost';
}

interface Declared {
  readonly slots: number;
  readonly waitMs: number;
  /** Undefined if an earlier call determined the wait. */
  readonly waitFrom?: Wait['waitFrom'];
}

export interface LostOptions extends Omit<RestoreOptions, 'waitMs'> {
  readonly clock: Clock;
  /** The longest TTL that any client uses. If undefined, the TTL records of the other shards are used. */
  readonly longestTtlMs: number | undefined;
}

/**
 * @param store the empty store that replaces the lost one
 * @param place the shard's place, if the cluster has places
 * @param others the other shards of the cluster or place; if the shard was alone in its place, the shards
 * of all other places
 * @returns how many slots were recreated, and how long they stay unserved
 * @throws NotLost, ShardError, ShardChanged
 */
export async function declareLost(
  store: ShardStore,
  place: string | undefined,
  others: readonly ShardStore[],
  options: LostOptions,
): Promise<Declared> {
  const records = await checkOthers(others);
  const before = await store.get(CLUSTER_KEY);
  if (before !== undefined && decodeClusterRecord(before.value).born) return alreadyDeclared(store, options);
  await haltShard(store, EMPTY);
  const record: ClusterRecord = { ...recordIn(place, records), shard: store.name, born: false };
  // Slots don't leave their place.
  const siblings = others.filter((_, i) => records[i].place === place);
  const restoresForgotten = siblings.length > 0 ? 0 : RESTORES_ALONE;
  const create = { put: CLUSTER_KEY, value: encodeRecord(record) };
  await store.txn({ compares: [{ key: CLUSTER_KEY, modRevision: 0 }], changes: [create] });
  for (const sibling of siblings) await waitUntilGivenUp(sibling, store.name, options);
  const wait = await waitForLocks(store, siblings, options.longestTtlMs);
  const born: Change[] = [{ put: CLUSTER_KEY, value: encodeRecord({ ...record, born: true }) }];
  const plan = await readPlan(others);
  if (plan !== undefined) born.push({ put: PLAN_KEY, value: encodePlan(plan) });
  const lost = { ...options, ...wait, restoresForgotten, isLost: true };
  return { slots: await acceptRestored(store, others, lost, born), ...wait };
}

/** Checks that the other shards can support the recovery, and returns their cluster records. */
async function checkOthers(others: readonly ShardStore[]): Promise<ClusterRecord[]> {
  const records: ClusterRecord[] = [];
  for (const store of others) {
    if (!(await hasData(store))) throw new NotLost(`shard ${store.name} has lost its data, too`);
    records.push(decodeClusterRecord((await store.get(CLUSTER_KEY))!.value));
  }
  if (records.length === 0) throw new NotLost('there is no other shard');
  return records;
}

/**
 * Returns a cluster record for the place. If none is left, it is rebuilt from the records of other places.
 */
function recordIn(place: string | undefined, records: readonly ClusterRecord[]): ClusterRecord {
  const own = records.find((record) => record.place === place);
  if (own !== undefined) return own;
  // Each record lists at least its own place and all older ones, so the longest list is the newest.
  const [newest] = records.toSorted((a, b) => b.places!.length - a.places!.length);
  const places = newest.places!.map((one) => {
    return { ...one, born: one.born || records.some((record) => record.place === one.name) };
  });
  const { slots, birth } = places.find(({ name }) => name === place)!;
  return { ...newest, place, places, slots, birth };
}

/**
 * Handles a shard that has data. If an earlier call declared it lost, the operator may now correct the
 * longest TTL.
 */
async function alreadyDeclared(store: ShardStore, { longestTtlMs }: LostOptions): Promise<Declared> {
  const halted = await store.get(HALTED_KEY);
  const record = halted && decodeHalted(halted.value);
  if (record?.emptyWaitMs === undefined)
    throw new NotLost(
      `shard ${store.name} has data: only a shard whose members are all gone, and replaced by an empty etcd, can be declared lost`,
    );
  let slots = 0;
  await eachEntry(store, SLOT_PREFIX, { keysOnly: true }, () => void slots++);
  if (longestTtlMs === undefined) return { slots, waitMs: record.emptyWaitMs };
  const waitMs = untilFreeMs(longestTtlMs);
  const { succeeded } = await store.txn({
    compares: [{ key: HALTED_KEY, modRevision: halted!.modRevision }],
    changes: [{ put: HALTED_KEY, value: encodeRecord({ ...record, emptyWaitMs: waitMs }) }],
  });
  if (!succeeded) throw new ShardChanged(`shard ${store.name} is already being served`);
  return { slots, waitMs, waitFrom: 'stated' };
}

async function waitUntilGivenUp(other: ShardStore, shard: string, { clock, id }: LostOptions): Promise<void> {
  const missing = await requestGiveUp(other, clock, { id, shard });
  if (missing.length === 0) return;
  throw new ShardChanged(
    `${missing.length} workers on shard ${other.name} have not given up shard ${shard} yet: try again`,
  );
}
