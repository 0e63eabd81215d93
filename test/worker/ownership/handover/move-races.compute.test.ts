/** Moves between two shards that overlap with something else. The simulation seldom or never gets there. */
import { Buffer } from 'node:buffer';
import { beforeEach, expect, it } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { LOST_KEY, slotKey, termKey } from '../../../../src/storage/slots/records.ts';
import { givenUpKey } from '../../../../src/storage/slots/lost-shard.ts';
import { holdUp } from '../../attached-clients-rig.ts';
import {
  acquire,
  allSlots,
  type RigWorker,
  setLimits,
  SLOTS,
  SOON_MS,
  WorkerRig,
  FIRST_TOKEN,
  stopWallClocks,
} from '../../rig.ts';

beforeEach(() => stopWallClocks());

const REBALANCED_MS = LIMITS.rebalanceDelayMs + 2_000;
/** With these limits, a slot with MANY_LOCKS needs several commits. */
const SMALL_COMMITS = { commitBytesMax: 8_192, commitPartBytesMin: 8_192 };
const MANY_LOCKS = 200;
const held = (slot: number) => acquire(slot, 'uuid:first', { ttlMs: 600_000 });

function moveAll({ worker }: RigWorker): void {
  const shards = [0, 1].map((weight) => ({ name: `s${weight}`, weight }));
  worker.setShardTargets({ shards, movesPerSecond: 1_000 });
}

/** Worker `a` holds locks in every slot, all in s0. */
async function begin(more = 0): Promise<{ rig: WorkerRig; a: RigWorker }> {
  const rig = await WorkerRig.begin(1, 2);
  const a = rig.start('a');
  await rig.run(1_000);
  a.send(allSlots().map(held));
  for (let i = 0; i < more; i++)
    a.send(allSlots().map((slot) => ({ ...held(slot), name: `${slot}/${i}`.padEnd(200, '.') })));
  await rig.run(SOON_MS);
  return { rig, a };
}

/** Moves slots to s1 behind a commit whose reply waits. Returns those that have a record in neither shard. */
async function stallMoves(rig: WorkerRig, a: RigWorker) {
  const go = holdUp(a, 1);
  setLimits({ movesAtOnceMax: 1 });
  moveAll(a);
  const inTransit = () => allSlots().filter((slot) => rig.stores.every((store) => !store.get(slotKey(slot))));
  await rig.until(() => inTransit().length > 0, REBALANCED_MS);
  await rig.run(SOON_MS);
  expect(inTransit()).toHaveLength(1);
  return { go, inTransit };
}

async function expectAllMoved(rig: WorkerRig): Promise<void> {
  await rig.run(2 * REBALANCED_MS);
  expect(allSlots().filter((slot) => rig.stores[1].get(slotKey(slot)))).toHaveLength(SLOTS);
  for (const slot of allSlots()) {
    const owner = rig.workers.find(({ served }) => served.has(slot))!;
    expect(await owner.ask(held(slot))).toMatchObject({ status: 200, fencingToken: FIRST_TOKEN });
  }
  rig.check();
}

it.each([
  ['waits for its commit', 0],
  ['is partly written', MANY_LOCKS],
])('the move finisher leaves a large slot alone while it %s in the new shard', async (_, more) => {
  setLimits({ arrivedBytesMax: 0, ...SMALL_COMMITS });
  const { rig, a } = await begin(more);
  const { go, inTransit } = await stallMoves(rig, a);
  await rig.run(REBALANCED_MS);
  expect(inTransit()).toHaveLength(1);
  go();
  await expectAllMoved(rig);
});

it('a worker gives up a lost shard only when the slots from there have their records', async () => {
  setLimits({ arrivedBytesMax: 0, ...SMALL_COMMITS });
  const { rig, a } = await begin(MANY_LOCKS);
  const { go, inTransit } = await stallMoves(rig, a);
  const [slot] = inTransit();
  const target = rig.stores[1];
  const query = { id: 'q', shard: 's0' };
  target.txn(
    { compares: [], changes: [{ put: LOST_KEY, value: Buffer.from(JSON.stringify(query)) }] },
    'test',
  );
  await rig.run(SOON_MS);
  go();
  await rig.run(SOON_MS);
  const writeOf = (prefix: string) =>
    target.log.findIndex(({ changes }) => changes.some(({ key }) => key.startsWith(prefix)));
  expect(writeOf(slotKey(slot))).toBeGreaterThan(0);
  expect(writeOf(givenUpKey(query, ''))).toBeGreaterThan(writeOf(slotKey(slot)));
  rig.check();
});

it('a slot is not handed over in the commit that creates its record', async () => {
  const { rig, a } = await begin();
  const { go, inTransit } = await stallMoves(rig, a);
  const [slot] = inTransit();
  const b = rig.start('b');
  moveAll(b);
  await rig.run(SOON_MS);
  a.worker.setReachable(false);
  await rig.run(SOON_MS);
  go();
  await expectAllMoved(rig);
  expect(b.served).toContain(slot);
});

it('a worker that gets its own slot through another shard ends its term in the old one', async () => {
  const { rig, a } = await begin();
  const b = rig.start('b');
  await rig.run(SOON_MS);
  a.connection.partitioned = true;
  rig.store.txn({ compares: [], changes: [{ delete: termKey(a.term) }] }, 'test');
  moveAll(b);
  expect(await rig.until(() => a.announcements.some(({ shard }) => shard === 's1'), 3 * REBALANCED_MS)).toBe(
    true,
  );
  expect(a.announcements.slice(-2)).toMatchObject([
    { kind: 'lost', shard: 's0' },
    { kind: 'owned', shard: 's1' },
  ]);
  a.connection.heal();
  await expectAllMoved(rig);
});
