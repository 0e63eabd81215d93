/**
 * Evictions from a shard that spans regions, in virtual time. The test plays the fronts. The rig renews the lease
 * of a frozen worker, as an election in etcd does.
 */
import { expect, it, vi } from 'vitest';
import { sleep } from '../../../../src/platform/clock.ts';
import { failureTimes } from '../../../../src/platform/failure-times.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import type { EvictionCause } from '../../../../src/platform/metrics/counters.ts';
import { type RigWorker, SLOTS, SOON_MS, WorkerRig } from '../../rig.ts';

const SETTLED_MS = LIMITS.rebalanceDelayMs + 1_000 + SOON_MS;
/** From the front's report of a silent process to its eviction. */
const DUE_MS = LIMITS.leaseTtlMs - LIMITS.suspectSilenceMs;

/** The first process is the suspect. The others are in another region, unless they are listed as `near`. */
async function overRegions(names: string, { near = '', failureTimeoutMs = 0 } = {}) {
  const rig = await WorkerRig.begin();
  const workers = Array.from(names, (name, i) =>
    rig.start(name, { hasTrail: true, ...(i === 0 && failureTimeoutMs > 0 && { failureTimeoutMs }) }),
  );
  await rig.run(SETTLED_MS);
  for (const { name, worker, connection } of workers) {
    if (name !== names[0] && !near.includes(name)) Object.assign(worker.host.process, { region: 'far' });
    Object.assign(worker.shards[0], { regions: ['home', 'far'] });
    connection.isNear = true;
  }
  return { rig, workers };
}

function suspect(voters: readonly RigWorker[], suspects: readonly RigWorker[], cause: EvictionCause): void {
  for (const { worker } of voters) worker.setSuspects(new Map(suspects.map(({ name }) => [name, cause])));
}

/** Returns how long it takes until the worker has no term, or Infinity if it keeps it. */
async function evictedAfter(rig: WorkerRig, worker: RigWorker): Promise<number> {
  const from = rig.now;
  return (await rig.until(() => worker.term === '', 30_000, 10)) ? rig.now - from : Infinity;
}

function expectAbout(ms: number, expectedMs: number): void {
  // The clocks of the rig run at slightly different rates.
  expect(ms).toBeGreaterThan(0.99 * expectedMs);
  expect(ms).toBeLessThan(1.01 * expectedMs + 50);
}

it.each([
  ['silent', '', DUE_MS],
  ['silent', 'bc', DUE_MS],
  ['connection_refused', '', LIMITS.leaseTtlMs],
  ['connection_refused', 'b', LIMITS.goneGraceMs],
] as const)('evicts a process that is %s, with "%s" in its region, after %i ms', async (cause, near, ms) => {
  const { rig, workers } = await overRegions('abc', { near });
  const [a, ...others] = workers;
  rig.scheduler.pause(a.domain);
  suspect(others, [a], cause);
  expectAbout(await evictedAfter(rig, a), ms);
});

it("waits for as long as the lease of the suspect's failure timeout", async () => {
  const { rig, workers } = await overRegions('abc', { failureTimeoutMs: 7_000 });
  const [a, ...others] = workers;
  rig.scheduler.pause(a.domain);
  suspect(others, [a], 'silent');
  expectAbout(await evictedAfter(rig, a), failureTimes(7_000).leaseMs - LIMITS.suspectSilenceMs);
});

it('goes on when the front blames the silent process as unresponsive too', async () => {
  const { rig, workers } = await overRegions('abc', { near: 'bc' });
  const [a, ...others] = workers;
  rig.scheduler.pause(a.domain);
  suspect(others, [a], 'silent');
  await rig.run(1_000);
  suspect(others, [a], 'unresponsive');
  expectAbout(await evictedAfter(rig, a), DUE_MS - 1_000);
});

it.each([
  ['is only slow', 'unresponsive', 2],
  ['is silent for a minority', 'silent', 1],
  ['refuses the connections of a minority in another region', 'connection_refused', 1],
] as const)('spares a process that %s', async (_, cause, voters) => {
  const { rig, workers } = await overRegions('abc');
  const [a, ...others] = workers;
  rig.scheduler.pause(a.domain);
  suspect(others.slice(0, voters), [a], cause);
  expect(await evictedAfter(rig, a)).toBe(Infinity);
});

it.each([500, 50, 1])('spares a process that commits %i ms before its eviction is due', async (ms) => {
  const { rig, workers } = await overRegions('abc');
  const [a, ...others] = workers;
  const { term } = a;
  rig.scheduler.pause(a.domain);
  // The evictions take 20 ms to arrive.
  for (const { connection } of others) connection.faults = { ...connection.faults, delayMs: 40 };
  suspect(others, [a], 'silent');
  await rig.run(DUE_MS - ms);
  rig.scheduler.resume(a.domain);
  await rig.run(LIMITS.evictionMsMax);
  expect(a.term).toBe(term);
  rig.check();
});

it('spares a process that one voter has heard from after the other has counted the votes', async () => {
  const { rig, workers } = await overRegions('abc');
  const [a, b, c] = workers;
  rig.scheduler.pause(a.domain);
  const txn = b.connection.txn.bind(b.connection);
  vi.spyOn(b.connection, 'txn').mockImplementation(async (request) => {
    if (request.changes.length > 1) {
      suspect([c], [], 'silent');
      await sleep(b.clock.for(b.domain), 20);
    }
    return txn(request);
  });
  suspect([b], [a], 'silent');
  await rig.run(1_000);
  suspect([c], [a], 'silent');
  expect(await evictedAfter(rig, a)).toBe(Infinity);
});

it('evicts nobody for a region that returns with a majority of votes', async () => {
  const { rig, workers } = await overRegions('abcd', { near: 'b' });
  const [home, others] = [workers.slice(0, 2), workers.slice(2)];
  const terms = others.map(({ term }) => term);
  for (const { connection } of home) connection.partitioned = true;
  suspect(home, others, 'silent');
  await rig.run(DUE_MS + 1_000);
  for (const { connection } of home) connection.heal();
  await rig.run(LIMITS.evictionMsMax);
  expect(others.flatMap((worker) => worker.said('accused'))).not.toEqual([]);
  expect(others.map(({ term }) => term)).toEqual(terms);
  rig.check();
});

it('takes over after an eviction without waiting for a read that crosses regions', async () => {
  const { rig, workers } = await overRegions('ab');
  const [a, b] = workers;
  const { term } = b;
  const changedAfter = b.connection.changedAfter.bind(b.connection);
  vi.spyOn(b.connection, 'changedAfter').mockImplementation(async (...request) => {
    const page = await changedAfter(...request);
    await sleep(b.clock.for(b.domain), 700);
    return page;
  });
  rig.scheduler.pause(a.domain);
  suspect([b], [a], 'silent');
  expect(await evictedAfter(rig, a)).toBeLessThan(Infinity);
  expect(await rig.until(() => b.served.size === SLOTS, 100)).toBe(true);
  // The read that was under way returns an older state, which must not halt the shard.
  await rig.run(2_000);
  expect([b.term, b.served.size]).toEqual([term, SLOTS]);
  rig.checkRun();
});
