/**
 * Gives a cluster back the slots of a shard that has lost everything, after an operator has said
 * so. An empty etcd is there in its place.
 *
 *   empty ──► halted, with a cluster record that says "not born" ──► all workers have given up the
 *     lost shard: what left it in its last moments is in another shard now, or nowhere
 *     ──► the others say for how long clients may still rely on its locks (lost-locks.ts)
 *     ──► each slot that is in no other shard is made anew, with a raised counter
 *     ──► born; workers serve the shard when no lost lock can be held any more
 *
 * If this ends halfway, it is done again from the start.
 */
import type { Clock } from '../../platform/clock.ts';
import type { Change, ShardStore } from '../../storage/store.ts';
import { eachEntry } from '../../storage/store.ts';
import { writableFormats } from '../../storage/slots/formats.ts';
import { EMPTY, haltShard } from '../../storage/slots/halt.ts';
import { askToGiveUp } from '../../storage/slots/lost-shard.ts';
import {
  CLUSTER_KEY,
  type ClusterRecord,
  decodeClusterRecord,
  decodeHalted,
  decodeTermRecord,
  encodeRecord,
  HALTED_KEY,
  PLAN_KEY,
  SLOT_PREFIX,
  TERM_PREFIX,
} from '../../storage/slots/records.ts';
import { encodePlan } from '../../storage/slots/shards-plan.ts';
import { untilFreeMs } from '../longest-ttl/records.ts';
import { type Wait, waitForLocks } from './lost-locks.ts';
import { readPlan } from './plan-copies.ts';
import { acceptRestored, hasData, type RestoreOptions, ShardChanged } from './restored-shard.ts';

/** Only a shard that was alone in its place knows how often it was restored: certainly fewer times. */
const RESTORES_ALONE = 1_024;
/** Workers finish old moves into the shard at the same time, each only once. */
const ATTEMPTS = 4;

/** The shard can't be declared lost. */
export class NotLost extends Error {
  override readonly name = 'NotLost';
}

interface Declared {
  readonly slots: number;
  readonly waitMs: number;
  /** undefined: the wait was decided by an earlier call. */
  readonly waitFrom?: Wait['waitFrom'];
}

export interface LostOptions extends Omit<RestoreOptions, 'waitMs'> {
  readonly clock: Clock;
  /** The longest TTL that any client uses. undefined: what the others have noted. */
  readonly longestTtlMs: number | undefined;
}

/**
 * @param store the empty etcd
 * @param place the place that it belongs to, if there are places
 * @param others all other shards of the cluster, or of the place; if it was alone there, those of all other places
 * @returns how many slots were made anew, and how long nobody serves them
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
  for (const sibling of siblings) await haveGivenUp(sibling, store.name, options);
  const wait = await waitForLocks(store, siblings, options.longestTtlMs);
  const born: Change[] = [{ put: CLUSTER_KEY, value: encodeRecord({ ...record, born: true }) }];
  const plan = await readPlan(others);
  if (plan !== undefined) born.push({ put: PLAN_KEY, value: encodePlan(plan) });
  for (let attempt = 1; ; attempt++) {
    try {
      const slots = await acceptRestored(
        store,
        others,
        { ...options, ...wait, restoresForgotten, isLost: true },
        born,
      );
      return { slots, ...wait };
    } catch (error) {
      if (!(error instanceof ShardChanged) || attempt === ATTEMPTS) throw error;
    }
  }
}

/** Returns their cluster records. */
async function checkOthers(others: readonly ShardStore[]): Promise<ClusterRecord[]> {
  const records: ClusterRecord[] = [];
  for (const store of others) {
    if (!(await hasData(store))) throw new NotLost(`shard ${store.name} has lost its data, too`);
    records.push(decodeClusterRecord((await store.get(CLUSTER_KEY))!.value));
    await eachEntry(store, TERM_PREFIX, {}, ({ value }) => {
      const term = decodeTermRecord(value);
      if (writableFormats([term]).lost === 0)
        throw new NotLost(
          `process ${term.address} has version ${term.version}, which knows no lost shards: upgrade it first`,
        );
    });
  }
  if (records.length === 0) throw new NotLost('there is no other shard');
  return records;
}

/** Returns a record of the place, made from those of other places if they are all that is left. */
function recordIn(place: string | undefined, records: readonly ClusterRecord[]): ClusterRecord {
  const own = records.find((record) => record.place === place);
  if (own !== undefined) return own;
  // Each list has all places that are older than its own, and that one.
  const [newest] = records.toSorted((a, b) => b.places!.length - a.places!.length);
  const places = newest.places!.map((one) => {
    return { ...one, born: one.born || records.some((record) => record.place === one.name) };
  });
  const { slots, birth: bootstrap } = places.find(({ name }) => name === place)!;
  return { ...newest, place, places, slots, birth: bootstrap };
}

/** The shard has data: is it there because the same was asked before? Then the operator may have another TTL to say. */
async function alreadyDeclared(store: ShardStore, { longestTtlMs }: LostOptions): Promise<Declared> {
  const halted = await store.get(HALTED_KEY);
  const record = halted && decodeHalted(halted.value);
  if (record?.emptyWaitMs === undefined)
    throw new NotLost(
      `shard ${store.name} has data: only a shard whose members are all gone, with an empty etcd in its place, can be declared lost`,
    );
  let slots = 0;
  await eachEntry(store, SLOT_PREFIX, { keysOnly: true }, () => void slots++);
  if (longestTtlMs === undefined) return { slots, waitMs: record.emptyWaitMs };
  const waitMs = untilFreeMs(longestTtlMs);
  const { succeeded } = await store.txn({
    compares: [{ key: HALTED_KEY, modRevision: halted!.modRevision }],
    changes: [{ put: HALTED_KEY, value: encodeRecord({ ...record, emptyWaitMs: waitMs }) }],
  });
  if (!succeeded) throw new ShardChanged(`shard ${store.name} is served already`);
  return { slots, waitMs, waitFrom: 'stated' };
}

async function haveGivenUp(other: ShardStore, shard: string, { clock, id }: LostOptions): Promise<void> {
  const missing = await askToGiveUp(other, clock, { id, shard });
  if (missing.length === 0) return;
  throw new ShardChanged(
    `${missing.length} lanes on shard ${other.name} have not given up shard ${shard} yet: try again`,
  );
}
