/**
 * Prevents a process from starting without a shard that has slots, because those slots could not be
 * served.
 */
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { Log } from '../../platform/log.ts';
import { eachEntry, ShardError, type ShardStore } from '../../storage/store.ts';
import { respondsSoon, missingShards } from '../../storage/slots/bootstrap.ts';
import { type ClusterRecord, SLOT_PREFIX } from '../../storage/slots/records.ts';
import type { ShardsPlan } from '../../storage/slots/shards-plan.ts';

/**
 * The bootstrap record and the applied plan only show which shards may have slots, and the copy of the
 * plan that was read may be outdated. So the slot records decide.
 *
 * @param stores the stores of the shards in the shards file
 * @param applied the newest plan found in those stores
 * @param used the shards that the process is about to work with
 * @throws ClusterMismatch
 */
export async function checkNoneMissing(
  stores: readonly ShardStore[],
  cluster: ClusterRecord,
  applied: ShardsPlan | undefined,
  used: readonly ShardSettings[],
  log: Log<'warn'>,
): Promise<void> {
  const places = (cluster.places ?? [{ ...cluster, name: '' }]).filter(({ born }, i) => i === 0 || born);
  // A plan without places covers only the first place, and no plan covers places that were added after it.
  const planned = applied === undefined ? [] : (applied.places ?? [places[0].name]);
  const unplanned = places.filter(({ name }) => !planned.includes(name)).flatMap(({ birth }) => birth);
  const missing = [...(applied?.shards ?? []), ...unplanned.filter(({ weight }) => weight > 0)]
    .map(({ name }) => name)
    .filter((name) => !used.some((shard) => shard.name === name));
  if (missing.length === 0) return;
  const found = await countSlots(stores);
  if (found === undefined)
    return log.warn({ missing }, `the shards file lacks shard ${missing.join(', ')}, which may have slots`);
  if (found < places.reduce((sum, { slots }) => sum + slots, 0)) throw missingShards(missing);
}

/** Returns undefined if a shard doesn't respond. */
async function countSlots(stores: readonly ShardStore[]): Promise<number | undefined> {
  const keys = new Set<string>();
  const read = (store: ShardStore): Promise<void> =>
    eachEntry(store, SLOT_PREFIX, { keysOnly: true }, ({ key }) => void keys.add(key));
  try {
    await Promise.all(stores.map((store) => respondsSoon(store, read(store))));
  } catch (error) {
    if (error instanceof ShardError) return undefined;
    throw error;
  }
  return keys.size;
}
