/** A lane that has taken many claims over starts their TTLs in steps, and does its other work in between. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../src/limits.ts';
import { SLOTS_PER_ARENA } from '../../src/lock/table/arena.ts';
import { acquire, allSlots, LaneRig, setLimits, SLOTS, SOON_MS } from './rig.ts';

const claimOf = (slot: number) => acquire(slot, `token-${slot}`.padEnd(22, '-'));

/** Returns the heir of a lane that held a lock in each slot, just before it takes over. */
async function heirOfAll() {
  setLimits({ takeOverStepRows: 1 });
  const rig = await LaneRig.begin();
  const owner = rig.start('a');
  await rig.run(SOON_MS);
  for (const slot of allSlots()) expect((await owner.ask(claimOf(slot))).status).toBe(201);
  const heir = rig.start('b');
  await rig.run(SOON_MS);
  owner.killWithLease();
  return { rig, heir };
}

it('serves the slots arena by arena, with all their claims', async () => {
  const { rig, heir } = await heirOfAll();
  await rig.run(SOON_MS);
  expect(heir.announcements.map(({ slots }) => slots.length)).toEqual([SLOTS_PER_ARENA, SLOTS_PER_ARENA]);
  for (const slot of allSlots()) expect((await heir.ask(claimOf(slot))).status).toBe(200);
  rig.check();
});

it('serves no further step when its term has ended in between', async () => {
  const { rig, heir } = await heirOfAll();
  const [shard] = heir.lane.shards;
  const serve = shard.serve.bind(shard);
  shard.serve = (slots) => {
    shard.serve = serve;
    serve(slots);
    queueMicrotask(() => shard.loseTerm());
  };
  await rig.run(SOON_MS);
  expect(heir.announcements.map(({ kind }) => kind)).toEqual(['owned', 'lost']);
  expect(await rig.until(() => heir.served.size === SLOTS, 2 * LIMITS.leaseTtlMs)).toBe(true);
  for (const slot of allSlots()) expect((await heir.ask(claimOf(slot))).status).toBe(200);
  rig.check();
});
