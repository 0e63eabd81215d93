/** Processes with several workers, of which only the first follows the shard. */
import { expect, it, vi } from 'vitest';
import { sleep } from '../../../../src/platform/clock.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { encodeRecord, HALTED_KEY, NEW_SLOT, slotKey } from '../../../../src/storage/slots/records.ts';
import { acquire, type RigWorker, SLOTS, SOON_MS, WorkerRig } from '../../rig.ts';

const SETTLED_MS = LIMITS.rebalanceDelayMs + 3_000;

/** The second shard has no slots. */
async function settled(names: string): Promise<{ rig: WorkerRig; processes: RigWorker[][] }> {
  const rig = await WorkerRig.begin(1, 2);
  const processes: RigWorker[][] = [];
  for (const name of names) {
    processes.push(rig.startWorkers(name, 3));
    await rig.run(100);
  }
  await rig.run(SETTLED_MS);
  return { rig, processes };
}

const servesAll = (workers: readonly RigWorker[]): boolean =>
  new Set(workers.flatMap(({ served }) => [...served])).size === SLOTS;

/** Returns a function that counts the worker's requests to a shard from now on. */
function requestsOf({ connections }: RigWorker, shard: number): () => number {
  const methods = ['get', 'range', 'changedAfter', 'txn', 'commit', 'confirm', 'status'] as const;
  const spies = methods.map((method) => vi.spyOn(connections[shard], method));
  return () => spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
}

it('has one watch per process, and no requests from other workers where they have no slots', async () => {
  const { rig, processes } = await settled('abcd');
  const [first, second] = processes[3];
  const counts = [requestsOf(first, 0), requestsOf(first, 1), requestsOf(second, 0), requestsOf(second, 1)];
  await rig.run(10_000);
  const [owner, bystander, fedOwner, fedBystander] = counts.map((count) => count());
  expect(rig.stores.map(({ watchers }) => watchers.size)).toEqual([4, 4]);
  expect(owner).toBeGreaterThanOrEqual(10_000 / LIMITS.termPollMs);
  expect(bystander).toBeLessThanOrEqual(14);
  expect(fedOwner).toBeLessThanOrEqual(10_000 / LIMITS.statusEveryMs);
  expect(fedBystander).toBe(0);
  rig.check();
});

it('takes over without waiting for a poll when leases end', async () => {
  const { rig, processes } = await settled('abcd');
  while (processes.length > 1) {
    for (const worker of processes.shift()!) worker.killWithLease();
    await rig.run(LIMITS.termPollMs / 4);
    expect(servesAll(processes.flat())).toBe(true);
    for (const { worker } of processes.flat())
      expect(worker.shards[1].living.size).toBe(3 * processes.length);
  }
  rig.check();
});

it('takes over from a first worker that hangs, and is fed again once it has a new term', async () => {
  const { rig, processes } = await settled('a');
  const [first, ...others] = processes[0];
  rig.scheduler.pause(first.domain);
  await rig.run(LIMITS.leaseTtlMs);
  first.endLeases();
  expect(await rig.until(() => servesAll(others), LIMITS.termPollMs)).toBe(true);
  rig.scheduler.resume(first.domain);
  await rig.run(SETTLED_MS);
  expect(first.served.size).toBeGreaterThan(0);
  expect(rig.store.watchers.size).toBe(1);
  rig.check();
});

it('makes all workers try their connections when a read of the first one stalls', async () => {
  const { rig, processes } = await settled('ab');
  const [first, second] = processes[0];
  const requests = requestsOf(second, 1);
  first.connections[1].partitioned = true;
  await rig.run(LIMITS.termPollMs + LIMITS.stallMs + 10);
  expect(requests()).toBe(1);
  rig.check();
});

it('adds no reads because the store is slow', async () => {
  const { rig, processes } = await settled('ab');
  const [first, second] = processes[0];
  const read = first.connections[1].changedAfter.bind(first.connections[1]);
  first.connections[1].changedAfter = (...query) =>
    sleep(first.worker.host.clock, 2 * LIMITS.stallMs).then(() => read(...query));
  await rig.run(2_000);
  const requests = requestsOf(second, 1);
  await rig.run(5_000);
  expect(requests()).toBe(0);
  rig.check();
});

it('halts an older copy that lacks a commit which only a fed worker knows of', async () => {
  const { rig, processes } = await settled('ab');
  const [, second] = processes[0];
  const restore = rig.store.snapshot();
  const firsts = processes.map(([first]) => first.domain);
  for (const domain of firsts) rig.scheduler.pause(domain);
  await rig.run(20);
  await second.ask(acquire([...second.served][0], 'token-after-the-copy'));
  restore();
  for (const domain of firsts) rig.scheduler.resume(domain);
  await rig.run(LIMITS.termPollAloneMs + SOON_MS);
  expect(rig.store.get(HALTED_KEY)).toBeDefined();
});

it('does not take a feed that is behind its own commits for an older copy', async () => {
  const { rig, processes } = await settled('ab');
  const [first, second] = processes[0];
  first.broadcastDelayMs = 600;
  for (let i = 0; i < 10; i++) {
    await second.ask(acquire([...second.served][0], `token-number-${i}-of-ten`, { name: `lock ${i}` }));
    await rig.run(450);
  }
  expect(second.said('log').filter(({ message }) => message === 'term lost')).toEqual([]);
  rig.check();
});

it('ignores the messages of a term that has ended, which may predate a restore', async () => {
  const { rig, processes } = await settled('a');
  const { worker, served } = processes[0][1];
  const [slot] = served;
  const old = { shard: 0, from: 'ended' };
  const changes = { after: 0, revision: 1e6, written: [], total: 0 };
  const events = [{ key: slotKey(slot), value: encodeRecord(NEW_SLOT), modRevision: 1e6 }];
  worker.receive({ ...old, kind: 'terms', changes, keysRevision: 1e6 });
  worker.receive({ ...old, kind: 'keys', events });
  // Before its next term, the worker compares what it knows with the store.
  processes[0][1].endLeases();
  await rig.run(SETTLED_MS);
  expect(rig.store.get(HALTED_KEY)).toBeUndefined();
  rig.check();
});
