/** A successor starts from group checkpoints, and reads only the journal after them. */
import { expect, it, vi } from 'vitest';
import { GROUPS } from '../../../../src/lock/journal/group-checkpoint.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import {
  GROUP_CHECKPOINT_PREFIX,
  groupCheckpointKey,
  journalPrefix,
  seqOfJournalKey,
} from '../../../../src/storage/slots/records.ts';
import { newestReader, prefixEnd } from '../../../../src/storage/store.ts';
import { readStartingPoints } from '../../../../src/worker/ownership/takeover/starting-points.ts';
import { acquire, type RigWorker, setLimits, SLOTS, SOON_MS, WorkerRig } from '../../rig.ts';

const claimOf = (slot: number, n: number) =>
  acquire(slot, `token-${slot}-${n}`.padEnd(22, '-'), { name: `lock ${slot}/${n}`, ttlMs: 600_000 });

/** Commits enough for every group to have a turn. */
async function churn(worker: RigWorker, slot: number): Promise<void> {
  for (let n = 100; n < 100 + 3 * GROUPS; n++) {
    const { name, token } = claimOf(slot, n);
    await worker.ask(claimOf(slot, n));
    await worker.ask({ kind: 'release', slot, name, token: token! });
  }
}

/** Half of the owner's slots have a lock from before their group checkpoint, and one from after it. One has no later one. */
async function busyOwner() {
  setLimits({ journalBytesMax: 0, journalReplayBytes: 0, groupCycleMs: 0, sweepEveryMs: 1_000 });
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [owner, successor] = workers;
  const slots = [...owner.served].slice(0, owner.served.size / 2);
  const hold = async (n: number) => {
    for (const slot of slots) expect((await owner.ask(claimOf(slot, n))).status).toBe(201);
  };
  await hold(0);
  setLimits({ journalBytesMax: 2 ** 26 });
  await hold(1);
  const quiet = claimOf([...owner.served].at(-1)!, 1);
  expect((await owner.ask(quiet)).status).toBe(201);
  const heldAt = rig.terms().get(owner.term)!.seq;
  await churn(owner, slots[0]);
  await hold(2);
  const expectTakeover = async (worker: RigWorker) => {
    expect(await rig.until(() => worker.served.size === SLOTS, 2 * LIMITS.leaseTtlMs)).toBe(true);
    for (const slot of slots)
      for (const n of [0, 1, 2]) expect((await worker.ask(claimOf(slot, n))).status).toBe(200);
    expect((await worker.ask(quiet)).status).toBe(200);
    rig.check();
  };
  return { rig, owner, successor, heldAt, expectTakeover };
}

it('skips the older journal, also for unchanged slots', async () => {
  const { rig, owner, successor, heldAt, expectTakeover } = await busyOwner();
  const prefix = journalPrefix(owner.term);
  await rig.run(SOON_MS);
  const range = vi.spyOn(successor.connection, 'range');
  owner.killWithLease();
  await expectTakeover(successor);
  const [first] = range.mock.calls.find(([from, to]) => from > prefix && to === prefixEnd(prefix))!;
  expect(seqOfJournalKey(first)).toBeGreaterThan(heldAt);
});

it('deletes them with the journal, once the successor has written checkpoints of its own', async () => {
  const { rig, owner, successor, expectTakeover } = await busyOwner();
  const prefix = GROUP_CHECKPOINT_PREFIX + owner.term;
  const count = () => rig.store.range(prefix, prefixEnd(prefix), 1_000, true).entries.length;
  expect(count()).toBe(GROUPS);
  owner.killWithLease();
  expect(await rig.until(() => count() === 0, 10_000)).toBe(true);
  successor.killWithLease();
  await expectTakeover(rig.start('c'));
});

it('ignores the state of a slot that has left the term and come back since', async () => {
  const { rig, owner, successor } = await busyOwner();
  const [slot] = owner.served;
  const takenAt = (epoch: number, from: number) => ({
    slot,
    direct: false,
    record: { ...rig.record(slot), epoch, segments: [{ term: owner.term, from, to: null }] },
  });
  // It has stayed, was handed back, or came back in a move that another worker finished.
  const taken = [takenAt(1, 1), takenAt(1, 1_000_000), takenAt(3, 1)];
  const points = readStartingPoints(newestReader(successor.connection), taken, successor.term);
  await rig.run(SOON_MS);
  expect((await points).map(({ chunk }) => chunk !== undefined)).toEqual([true, false, false]);
});

it('reads all groups in one round trip', async () => {
  const { rig, owner, successor } = await busyOwner();
  const taken = [...owner.served].map((slot) => ({ slot, direct: false, record: rig.record(slot) }));
  const range = vi.spyOn(successor.connection, 'range');
  void readStartingPoints(newestReader(successor.connection), taken, successor.term);
  const pages = Promise.all(range.mock.results.map(({ value }) => value));
  await rig.run(SOON_MS);
  expect((await pages).flatMap(({ entries }) => entries)).toHaveLength(GROUPS);
});

it('replays the journal instead of a damaged group checkpoint, and warns', async () => {
  const { rig, owner, successor, expectTakeover } = await busyOwner();
  const [slot] = owner.served;
  const key = groupCheckpointKey(owner.term, slot % GROUPS);
  const range = successor.connection.range.bind(successor.connection);
  vi.spyOn(successor.connection, 'range').mockImplementation(async (...args) => {
    const page = await range(...args);
    const entries = page.entries.map((one) =>
      one.key === key ? { ...one, value: one.value.slice(0, -1) } : one,
    );
    return { ...page, entries };
  });
  owner.killWithLease();
  await expectTakeover(successor);
  expect(rig.heard.find((one) => one.kind === 'log' && one.fields.key === key)).toMatchObject({
    level: 'warn',
  });
});
