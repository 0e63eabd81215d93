/** A new shard that has the name of a removed one is another shard. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { predecessorsIn } from '../../../src/cluster/admin/plan-copies.ts';
import { ShardList } from '../../../src/cluster/admin/shard-list.ts';
import { locateRestoredSlots } from '../../../src/cluster/admin/slot-locations.ts';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import { predecessorProblems } from '../../../src/storage/slots/membership.ts';
import { encodeRecord, movedKey, PLAN_KEY } from '../../../src/storage/slots/records.ts';
import { encodePlan, type ShardsPlan, withRemovals } from '../../../src/storage/slots/shards-plan.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { usePatientDisk } from '../../storage/patient-disk.ts';

usePatientDisk();

const shardAt = (name: string, host: string): ShardSettings => {
  return { name, engine: 'etcd', endpoints: [`http://${host}:1`], weight: 1 };
};
const [S0, OLD, NEW] = [shardAt('s0', 'a'), shardAt('s1', 'old'), shardAt('s1', 'new')];
const next = (before: ShardsPlan, ...shards: ShardSettings[]): ShardsPlan =>
  withRemovals(before, { ...before, version: before.version + 1, shards });
const FIRST = { version: 1, shards: [S0, OLD], movesPerSecond: 1, paused: false, before: {}, at: '', by: '' };
const WITHOUT = next(FIRST, S0);
const REPLACED = next(WITHOUT, S0, NEW);

async function storeOf(name: string, plan?: ShardsPlan): Promise<ShardStore> {
  const { path, remove } = await temporaryFolder();
  const store = openEmbeddedStore({ name, folder: join(path, name) });
  onTestFinished(() => store.close().then(remove));
  if (plan !== undefined) await put(store, PLAN_KEY, encodePlan(plan));
  return store;
}

async function put(store: ShardStore, key: string, value: Uint8Array): Promise<void> {
  await store.txn({ compares: [], changes: [{ put: key, value }] });
}

/** Returns the events of a process that sees these plans. */
function follow(plans: readonly ShardsPlan[]): { list: ShardList; events: unknown[] } {
  const list = new ShardList(FIRST);
  const events: unknown[] = [];
  const record = (_: unknown, message?: string): void => void events.push(message);
  list.start({
    prepare: ({ endpoints }) => void events.push(`open ${endpoints[0]}`),
    publish: ({ removed }) => void events.push(...removed.map((name) => `close ${name}`)),
    log: { info: () => {}, warn: record, error: record },
  });
  for (const plan of plans) list.follow(plan);
  return { list, events };
}

it.each([
  ['sees', [WITHOUT, REPLACED, next(REPLACED, S0, NEW)]],
  ['misses', [REPLACED, next(REPLACED, S0, NEW)]],
])('a process that %s the removal closes the old shard, then opens the new one', (_, plans) => {
  const { list, events } = follow(plans);
  expect(events).toEqual(['close s1', 'open http://new:1']);
  expect(list.current).toEqual([S0, NEW]);
  expect(list.names).toEqual(['s0', '', 's1']);
});

it('a process asks for a restart when it has no number left for a shard', () => {
  const plans = [FIRST as ShardsPlan];
  for (let i = 2; i <= LIMITS.shardsMax; i++) plans.push(next(plans.at(-1)!, S0, shardAt(`s${i}`, 'b')));
  const { list, events } = follow(plans);
  expect(list.names).toHaveLength(LIMITS.shardsMax);
  expect(events).toContainEqual(expect.stringMatching(/s128 can't be used.*restart it/));
});

it.each([
  ['the old address, where nothing responds', OLD, undefined, ['s1']],
  ['another address of the old shard', shardAt('s1', 'proxy'), WITHOUT, ['s1']],
  ['another address of the new shard', shardAt('s1', 'proxy'), REPLACED, []],
  ['the old address, to which the new shard has moved', OLD, REPLACED, []],
  ['the new address', NEW, undefined, []],
])('a shards file with %s', async (_, shard, plan, outdated) => {
  expect(await predecessorsIn([shard], [await storeOf('s1', plan)], REPLACED)).toEqual(outdated);
  const found = [
    { shard: S0, cluster: undefined, plan: REPLACED },
    { shard, cluster: undefined, plan },
  ];
  expect(predecessorProblems(found)).toHaveLength(outdated.length);
});

it('the name of an initial shard is free once that shard is removed, and only then', async () => {
  const [s0, file] = [await storeOf('s0'), { slots: 4, shards: [S0, OLD] }];
  const randomHex = (bytes: number): string => '00'.repeat(bytes);
  await openCluster([s0, await storeOf('s1')], file, randomHex);
  const empty = await storeOf('s1');
  await put(s0, PLAN_KEY, encodePlan(FIRST));
  await expect(openCluster([s0, empty], file, randomHex)).rejects.toThrow('it lost its data');
  await put(s0, PLAN_KEY, encodePlan(WITHOUT));
  await expect(openCluster([s0, empty], file, randomHex)).resolves.toMatchObject({ born: true });
});

it.each([
  ['was removed', 's0', []],
  ['was replaced', 's0', [REPLACED]],
  ['is still there', 's1', [FIRST]],
])('a slot that left a restored shard for one that %s belongs to %s', async (_, shard, plans) => {
  const restored = await storeOf('s0');
  const move = { epoch: 2, shard: 's1', term: 'a', checkpoint: null, pending: false };
  await put(restored, movedKey(3), encodeRecord(move));
  const others = await Promise.all(plans.map((plan) => storeOf('s1', plan)));
  expect(await locateRestoredSlots(restored, others, [3])).toMatchObject([{ shard }]);
});
