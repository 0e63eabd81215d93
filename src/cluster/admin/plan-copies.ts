/** Reads and writes the copies of the shards plan that the shards have. */
import { getMany, ShardError, type ShardStore } from '../../storage/store.ts';
import { respondsSoon } from '../../storage/slots/bootstrap.ts';
import { PLAN_KEY } from '../../storage/slots/records.ts';
import { decidingShard, decodePlan, encodePlan, type ShardsPlan } from '../../storage/slots/shards-plan.ts';

/** Returns the newest plan of the shards that answer; undefined: nobody has changed the shards yet. */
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
 * Makes `next` the plan after `before`. Returns false when another plan has come after it.
 * @throws ShardError: the shard that decides does not answer
 */
export async function decidePlan(
  stores: readonly ShardStore[],
  before: ShardsPlan,
  next: ShardsPlan,
): Promise<boolean> {
  const name = decidingShard(before);
  const store = stores.find((one) => one.name === name);
  if (store === undefined) throw new ShardError('refused', `shard ${name} is not open`);
  if (!(await replace(store, next))) return false;
  await Promise.allSettled(stores.filter((one) => one !== store).map((one) => replace(one, next)));
  return true;
}

/** Replaces the shard's copy if it is older. Returns false if it is not. */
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
