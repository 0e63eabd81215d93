/** Reads and writes the shards plan, of which every shard has a copy. */
import type { ShardSettings } from '../../platform/config/shards.ts';
import { ShardError, type ShardStore } from '../../storage/store.ts';
import { respondsSoon } from '../../storage/slots/bootstrap.ts';
import { newestPlan } from '../../storage/slots/membership.ts';
import { PLAN_KEY } from '../../storage/slots/records.ts';
import {
  decidingShard,
  decodePlan,
  isPredecessor,
  type ShardsPlan,
  storePlan,
} from '../../storage/slots/shards-plan.ts';

/** Returns the newest plan in the shards that respond, or undefined if no plan has been applied yet. */
export async function readPlan(stores: readonly ShardStore[]): Promise<ShardsPlan | undefined> {
  return newestPlan((await readCopies(stores)).map((plan) => ({ plan })));
}

/**
 * Returns the names of the shards in a file that were replaced by others of the same name.
 * @param stores the stores of those shards
 */
export async function predecessorsIn(
  shards: readonly ShardSettings[],
  stores: readonly ShardStore[],
  plan: ShardsPlan,
): Promise<string[]> {
  // Most files agree with the plan, and then nothing is read.
  const suspects = shards.filter((shard) => isPredecessor(shard, { ...plan, shards: [] }, plan));
  const copies = await readCopies(suspects.map(({ name }) => stores.find((store) => store.name === name)!));
  return suspects.filter((shard, i) => isPredecessor(shard, copies[i], plan)).map(({ name }) => name);
}

async function readCopies(stores: readonly ShardStore[]): Promise<(ShardsPlan | undefined)[]> {
  const reads = await Promise.allSettled(stores.map((store) => respondsSoon(store, store.get(PLAN_KEY))));
  return reads.map((read) =>
    read.status === 'fulfilled' && read.value ? decodePlan(read.value.value) : undefined,
  );
}

/**
 * Stores `next` as the successor of `before`. Returns false if another plan has already succeeded
 * `before`.
 * @throws ShardError if the deciding shard is unavailable
 */
export async function decidePlan(
  stores: readonly ShardStore[],
  before: ShardsPlan,
  next: ShardsPlan,
): Promise<boolean> {
  const name = decidingShard(before);
  const store = stores.find((one) => one.name === name);
  if (store === undefined) throw new ShardError('rejected', `shard ${name} is not open`);
  if (!(await storePlan(store, next))) return false;
  await Promise.allSettled(stores.filter((one) => one !== store).map((one) => storePlan(one, next)));
  return true;
}
