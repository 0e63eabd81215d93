/** Quotas in clusters with many processes, workers and shards. */
import { expect, it, vi } from 'vitest';
import type { Quota } from '../../../../src/platform/config/access/allowances.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { USAGE_PREFIX } from '../../../../src/storage/slots/records.ts';
import { prefixEnd } from '../../../../src/storage/store.ts';
import { acquire, type RigWorker, setLimits, WorkerRig } from '../../rig.ts';

const QUOTA = { scope: 'namespaces', name: '*', locks: 100 } as Quota;
const EXCHANGED_MS = 4 * LIMITS.usageEveryMs;

/** Four processes with two workers on four shards. Each worker holds one lock. */
async function begin(): Promise<WorkerRig> {
  const rig = await WorkerRig.begin(1, 4);
  for (const name of 'abcd') rig.startWorkers(name, 2);
  await rig.run(LIMITS.rebalanceDelayMs + 3_000);
  for (const { worker } of rig.workers) worker.setQuotas([QUOTA]);
  for (const worker of rig.workers) await take(worker, 'first');
  await rig.run(EXCHANGED_MS);
  return rig;
}

const take = (worker: RigWorker, name: string) =>
  worker.ask(acquire([...worker.served][0], `token-of-the-${name}`, { name }));

const locksElsewhere = ({ worker }: RigWorker): number =>
  worker.host.quotas!.elsewhere.namespaces.get('')![0];

const recordsByShard = ({ stores }: WorkerRig): number[] =>
  stores.map((store) => store.range(USAGE_PREFIX, prefixEnd(USAGE_PREFIX), 100, true).entries.length);

it.each([2, 8])('counts each other worker once, with a sum above %d records', async (usageRecordsMax) => {
  setLimits({ usageRecordsMax });
  const rig = await begin();
  expect(rig.workers.map(locksElsewhere)).toEqual([7, 7, 7, 7, 7, 7, 7, 7]);
  // Each in turn, because the process that writes the sum never reads it.
  for (const [i, worker] of rig.workers.entries()) {
    await take(worker, 'second');
    expect(await rig.until(() => locksElsewhere(worker) !== 7 + i, EXCHANGED_MS, 10)).toBe(false);
  }
  expect(rig.workers.map(locksElsewhere)).toEqual([14, 14, 14, 14, 14, 14, 14, 14]);
  rig.checkRun();
});

it('lets one of many processes read the records, and another one when that one hangs', async () => {
  setLimits({ usageRecordsMax: 2 });
  const rig = await begin();
  const spies = rig.workers.map(({ connection }) => vi.spyOn(connection, 'range'));
  const readers = async (): Promise<RigWorker[]> => {
    for (const spy of spies) spy.mockClear();
    await rig.run(EXCHANGED_MS);
    return rig.workers.filter((_, i) => spies[i].mock.calls.some(([from]) => from === USAGE_PREFIX));
  };
  const before = await readers();
  expect(before.length).toBe(1);
  rig.scheduler.pause(before[0].domain);
  await rig.run(LIMITS.usageSumAgeMsMax + EXCHANGED_MS);
  expect((await readers()).length).toBe(1);
  rig.checkRun();
});

it('keeps one record per process in the first two shards that work', async () => {
  const rig = await begin();
  expect(recordsByShard(rig)).toEqual([4, 4, 0, 0]);
  rig.stores[1].down = true;
  await rig.run(LIMITS.callTimeoutMs + EXCHANGED_MS);
  expect(recordsByShard(rig).slice(2)).toEqual([4, 0]);
  rig.stores[1].down = false;
  await rig.run(LIMITS.callTimeoutMs + 2 * EXCHANGED_MS);
  expect(recordsByShard(rig)).toEqual([4, 4, 0, 0]);
  rig.checkRun();
});
