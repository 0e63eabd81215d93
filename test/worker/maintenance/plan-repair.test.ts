/** `shards apply` can fail after the deciding shard has stored the plan. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { PLAN_KEY } from '../../../src/storage/slots/records.ts';
import { decodePlan, encodePlan, withRemovals } from '../../../src/storage/slots/shards-plan.ts';
import type { ShardsPlan } from '../../../src/storage/slots/shards-plan.ts';
import { WorkerRig } from '../rig.ts';

const NONE = { version: 0, shards: [], movesPerSecond: 1, paused: false, before: {}, at: '', by: '' };
const FIRST = next(NONE, 's0', 's1');

function next(before: ShardsPlan, ...names: string[]): ShardsPlan {
  const shards = names.map((name) => ({ name, engine: 'etcd' as const, endpoints: [], weight: 1 }));
  return withRemovals(before, { ...before, version: before.version + 1, shards });
}

it.each([
  ['the first plan', undefined, FIRST, 1],
  ['a plan that removes the deciding shard', FIRST, next(FIRST, 's1'), 2],
  ['no plan that lacks it', FIRST, next(FIRST, 's0'), 1],
  ['no plan that gives its name to another shard', FIRST, next(next(FIRST, 's0'), 's0', 's1'), 1],
])('a shard with an outdated copy gets %s', async (_, before, decided, version) => {
  const rig = await WorkerRig.begin(1, 2);
  const put = (shard: number, plan: ShardsPlan) =>
    rig.stores[shard].txn({ compares: [], changes: [{ put: PLAN_KEY, value: encodePlan(plan) }] }, 'apply');
  if (before !== undefined) for (const shard of [0, 1]) put(shard, before);
  rig.start('a');
  rig.start('b');
  await rig.run(1_000);
  put(0, decided);
  await rig.run(LIMITS.planRepairAfterMs + 1_000);
  const copy = rig.stores[1].get(PLAN_KEY);
  expect(copy && decodePlan(copy.value)?.version).toBe(version);
  rig.check();
});
