/** A store is replaced by an older copy of itself while processes use it. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { HALTED_KEY } from '../../../src/storage/slots/records.ts';
import { acquire, LaneRig, SLOTS, SOON_MS, type RigLane } from '../rig.ts';

/** Time in which a lane that is alone and idle notices the older copy by its regular reads. */
const NOTICED_MS = LIMITS.termPollAloneMs + SOON_MS;

const isHalted = (rig: LaneRig): boolean => rig.store.get(HALTED_KEY) !== undefined;

const errorsOf = (lane: RigLane): string[] =>
  lane.said('log').flatMap(({ level, message }) => (level === 'error' ? [message] : []));

/** Acquires a lock in each slot of the lane. */
async function take(lane: RigLane, token: string): Promise<void> {
  for (const slot of lane.served)
    expect((await lane.ask(acquire(slot, `${token}-${slot}`))).status).toBe(201);
}

async function expectHalted(rig: LaneRig, lanes: readonly RigLane[]): Promise<void> {
  expect(await rig.until(() => isHalted(rig), NOTICED_MS)).toBe(true);
  await rig.run(2 * LIMITS.leaseTtlMs + LIMITS.rebalanceDelayMs);
  expect(rig.terms().size).toBe(0);
  for (const lane of lanes) {
    expect(lane.served.size).toBe(0);
    expect(errorsOf(lane)).toEqual([expect.stringMatching(/halted: .*operations\.md/)]);
  }
}

/** Starts two lanes and copies the store. Each test restores the copy in its own way. */
async function begin(): Promise<{ rig: LaneRig; lanes: RigLane[]; restore: () => void }> {
  const { rig, lanes } = await LaneRig.resolved('a', 'b');
  await take(lanes[0], 'token-of-the-copy');
  const restore = rig.store.snapshot();
  return { rig, lanes, restore };
}

function end({ lanes, scheduler }: LaneRig): void {
  expect(scheduler.crashes).toEqual([]);
  for (const lane of lanes) lane.kill();
}

it('halts the shard for all, also for a process that comes later, though nobody asks for anything', async () => {
  const { rig, lanes, restore } = await begin();
  await take(lanes[1], 'token-after-the-copy');
  restore();
  await expectHalted(rig, lanes);
  const later = rig.start('c');
  await rig.run(2 * LIMITS.rebalanceDelayMs);
  expect(later.served.size).toBe(0);
  expect(errorsOf(later)).toHaveLength(1);
  end(rig);
});

it('does so under traffic, and grants nothing of what a client still holds', async () => {
  const { rig, lanes, restore } = await begin();
  const [, b] = lanes;
  const [slot] = b.served;
  expect((await b.ask(acquire(slot, 'first-holder-0123456789'))).status).toBe(201);
  restore();
  const asked = b.send([acquire(slot, 'other-holder-0123456789')]);
  await expectHalted(rig, lanes);
  for (const id of asked) expect(b.answers.get(id)?.status ?? 503).toBeGreaterThanOrEqual(409);
  end(rig);
});

it('notices a copy from before all living terms, once it has a newer revision than they knew', async () => {
  const rig = await LaneRig.begin();
  const restore = rig.store.snapshot();
  const lanes = ['a', 'b'].map((process) => rig.start(process));
  await rig.run(LIMITS.rebalanceDelayMs + 1_000 + SOON_MS);
  restore();
  // Like `etcdutl snapshot restore --bump-revision`.
  rig.store.revision += 1_000_000;
  await expectHalted(rig, lanes);
  end(rig);
});

it('notices a copy with a newer revision that has the living terms', async () => {
  const { rig, lanes, restore } = await begin();
  await take(lanes[1], 'token-after-the-copy');
  restore();
  rig.store.revision += 1_000_000;
  await expectHalted(rig, lanes);
  end(rig);
});

it('serves what the copy has once an operator has deleted the key', async () => {
  const { rig, lanes, restore } = await begin();
  const [slot] = lanes[0].served;
  await take(lanes[1], 'token-after-the-copy');
  restore();
  await expectHalted(rig, lanes);
  rig.store.txn({ compares: [], changes: [{ delete: HALTED_KEY }] }, 'operator');
  await rig.run(2 * LIMITS.rebalanceDelayMs + SOON_MS);
  expect(lanes.reduce((sum, { served }) => sum + served.size, 0)).toBe(SLOTS);
  const owner = lanes.find(({ served }) => served.has(slot))!;
  expect((await owner.ask(acquire(slot, 'somebody-else-0123456789'))).status).toBe(409);
  expect((await owner.ask(acquire(slot, `token-of-the-copy-${slot}`))).status).toBe(200);
  end(rig);
});
