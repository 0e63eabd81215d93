/** Reads and writes the shards plan, of which every shard has a copy. */
import { getMany, ShardError, type ShardStore } from '../../storage/store.ts';
import { respondsSoon } from '../../storage/slots/bootstrap.ts';
import { PLAN_KEY } from '../../storage/slots/records.ts';
import { decidingShard, decodePlan, encodePlan, type ShardsPlan } from '../../storage/slots/shards-plan.ts';

/** Returns the newest plan in the shards that respond, or undefined if no plan has been applied yet. */
export async function readPlan(stores: readonly ShardStore[]): Promise<ShardsPlan | undefined> {
  const reads = await Promise.allSettled(stores.map((store) => respondsSoon(store, store.get(PLAN_KEY))));
  let newest: ShardsPlan | undefined;
  for (const read of reads) {
    if (read.status !== 'fulfilled' || read.value === undefined) continue;
    const plan = decodePlan(read.value.value);
    if (plan.version > (newest?.version ?? 0)) newest = plan;
  }
  return newest;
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
  if (!(await replace(store, next))) return false;
  await Promise.allSettled(stores.filter((one) => one !== store).map((one) => replace(one, next)));
  return true;
}

/** Replaces the shard's copy if it is older than `plan`. Returns whether it did. */
async function replace(store: ShardStore, plan: ShardsPlan): Promise<boolean> {
  for (;;) {
    const [copy] = await getMany(store, [PLAN_KEY]);
    if (copy !== undefined && decodePlan(copy.value).version >= plan.version) return false;
    const { succeeded } = await store.txn({
      compares: [{ key: PLAN_KEY, modRevision: copy?.modRevision ?? 0 }],
      changes: [{ put: PLAN_KEY, value: encodePlan(plan) }],
    });
    if (succeeded) return true;
  }
}
