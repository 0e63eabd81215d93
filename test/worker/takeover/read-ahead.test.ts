/** The successor of a process that seems to have died loads its checkpoints while the lease runs out. */
import { expect, it, vi } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { ShardError } from '../../../src/storage/store.ts';
import { CHECKPOINT_PREFIX } from '../../../src/storage/slots/records.ts';
import { Successors } from '../../../src/storage/slots/successors.ts';
import { acquire, WorkerRig, type RigWorker, setLimits, SLOTS, SOON_MS } from '../rig.ts';

const tokenOf = (slot: number, round: number): string => `token-${slot}-${round}`.padEnd(22, '-');

/** The first worker holds a lock in each of its slots, and has written checkpoints of them all. */
async function withCheckpoints(...processes: string[]) {
  setLimits({ journalBytesMax: 0, journalTrimBytes: 0 });
  const { rig, workers } = await WorkerRig.resolved(...processes);
  const [owner] = workers;
  const slots = [...owner.served];
  await holdAll(rig, owner, slots, 0);
  return { rig, workers, slots };
}

/** Takes a further lock in each slot, and commits until all of them are in checkpoints. */
async function holdAll(
  rig: WorkerRig,
  worker: RigWorker,
  slots: readonly number[],
  round: number,
): Promise<void> {
  const before = slots.map((slot) => rig.record(slot).checkpoint?.seq);
  for (const slot of slots)
    await worker.ask(acquire(slot, tokenOf(slot, round), { name: `lock ${slot}/${round}` }));
  const isWritten = (slot: number, i: number) => rig.record(slot).checkpoint?.seq !== before[i];
  for (let i = 0; !slots.every(isWritten); i++) {
    const token = tokenOf(i, round);
    await worker.ask(acquire(slots[0], token, { name: 'filler' }));
    await worker.ask({ kind: 'release', slot: slots[0], name: 'filler', token });
  }
}

async function expectHeld(worker: RigWorker, slots: readonly number[], round: number): Promise<void> {
  for (const slot of slots) {
    const op = acquire(slot, tokenOf(slot, round), { name: `lock ${slot}/${round}` });
    expect((await worker.ask(op)).status, op.name).toBe(200);
  }
}

/** Returns a function that counts the checkpoint chunks that the worker has requested since this call. */
function countReads({ connection }: RigWorker): () => number {
  const txn = vi.spyOn(connection, 'txn');
  return () =>
    txn.mock.calls
      .flatMap(([{ orElseGet = [] }]) => orElseGet)
      .filter((key) => key.startsWith(CHECKPOINT_PREFIX)).length;
}

async function takesOver(rig: WorkerRig, successor: RigWorker): Promise<void> {
  expect(await rig.until(() => successor.served.size === SLOTS, LIMITS.leaseTtlMs + 1_000)).toBe(true);
}

it('reads checkpoints before the lease ends and not again, and the journal after the claim', async () => {
  const { rig, workers, slots } = await withCheckpoints('a', 'b');
  const [owner, successor] = workers;
  setLimits({ journalBytesMax: 2 ** 26 });
  const reads = countReads(successor);
  successor.worker.setSilent(['a']);
  await rig.run(SOON_MS);
  expect(reads()).toBe(slots.length);
  expect(rig.owned(owner.term)).toHaveLength(slots.length);
  const late = acquire(slots[0], tokenOf(slots[0], 1), { name: `lock ${slots[0]}/1` });
  expect((await owner.ask(late)).status).toBe(201);
  owner.kill();
  await takesOver(rig, successor);
  expect(reads()).toBe(slots.length);
  await expectHeld(successor, slots, 0);
  await expectHeld(successor, [slots[0]], 1);
  rig.check();
});

it('does not use a checkpoint that the owner has replaced since', async () => {
  const { rig, workers, slots } = await withCheckpoints('a', 'b');
  const [owner, successor] = workers;
  successor.worker.setSilent(['a']);
  await rig.run(SOON_MS);
  const changed = slots.slice(0, 5);
  await holdAll(rig, owner, changed, 1);
  owner.kill();
  await takesOver(rig, successor);
  // An outdated checkpoint followed by a journal would make the takeover fail, and only a retry would
  // succeed.
  expect(successor.said('log').map(({ message }) => message)).not.toContain('the shard could not be read');
  // The unused slots are freed, although they share an arena with slots that are being served.
  await rig.run(SOON_MS + LIMITS.termPollAloneMs);
  await expectHeld(successor, slots, 0);
  await expectHeld(successor, changed, 1);
  rig.check();
});

it('still takes over if reading ahead fails', async () => {
  const { rig, workers, slots } = await withCheckpoints('a', 'b');
  const [owner, successor] = workers;
  const txn = vi.spyOn(successor.connection, 'txn').mockRejectedValue(new ShardError('rejected', 'not now'));
  owner.kill();
  successor.worker.setSilent(['a']);
  await rig.run(SOON_MS);
  expect(txn).toHaveBeenCalled();
  txn.mockRestore();
  await takesOver(rig, successor);
  await expectHeld(successor, slots, 0);
  rig.check();
});

it('leaves the reading to the successor', async () => {
  const { rig, workers, slots } = await withCheckpoints('a', 'b', 'c');
  const [owner, ...others] = workers;
  const terms = others.map(({ term }) => term);
  const successor = new Successors(rig.terms()).standbyOf(owner.term);
  const reads = others.map(countReads);
  for (const { worker } of others) worker.setSilent(['a']);
  await rig.run(SOON_MS);
  expect(reads.map((count) => count())).toEqual(terms.map((term) => (term === successor ? slots.length : 0)));
  rig.check();
});

it('reads once however long a process stays silent, and pauses after an unused read-ahead', async () => {
  const { rig, workers, slots } = await withCheckpoints('a', 'b');
  const [owner, successor] = workers;
  const reads = countReads(successor);
  const silence = async (ms: number): Promise<number> => {
    successor.worker.setSilent(['a']);
    await rig.run(ms);
    successor.worker.setSilent([]);
    await rig.run(SOON_MS);
    return reads() / slots.length;
  };
  expect(await silence(LIMITS.readAheadKeepMs + 2 * LIMITS.readAheadRestMs)).toBe(1);
  expect(await silence(SOON_MS)).toBeGreaterThan(1);
  const before = reads();
  await silence(SOON_MS);
  expect(reads()).toBe(before);
  expect([...owner.served]).toEqual(slots);
  rig.check();
});
