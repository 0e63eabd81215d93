/** How workers keep the TTL record of a shard up to date. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { classOf, keptMsMax, type TtlRecord } from '../../../src/storage/slots/longest-ttl.ts';
import { beginCalm } from '../../sim/cluster.ts';
import type { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { acquire, WorkerRig, SOON_MS } from '../rig.ts';

const TTL_RECORD_KEY = 'holdfast/longest-ttl';
const HOUR_MS = 3_600_000;
const SERVED_MS = LIMITS.leaseTtlMs + 2 * LIMITS.rebalanceDelayMs + SOON_MS;
/** The time until `keptMs` first increases. */
const COUNTED_MS = 2 * LIMITS.ttlRecordsEveryMs + 2 * LIMITS.termPollAloneMs;

function recordIn(store: ModelStore): TtlRecord {
  return JSON.parse(Buffer.from(store.get(TTL_RECORD_KEY)!.value).toString()) as TtlRecord;
}

function write(store: ModelStore, record: TtlRecord): void {
  const put = { put: TTL_RECORD_KEY, value: Buffer.from(JSON.stringify(record)) };
  store.txn({ compares: [], changes: [put] }, 'test');
}

it('counts how long TTLs have been recorded', async () => {
  const rig = await WorkerRig.begin();
  expect(recordIn(rig.store).keptMs).toBe(keptMsMax());
  write(rig.store, { askedMs: 0, notedMs: 0, keptMs: 0 });
  rig.start('a');
  const startedAt = rig.now;
  await rig.run(SERVED_MS + COUNTED_MS);
  const { keptMs } = recordIn(rig.store);
  expect(keptMs).toBeGreaterThanOrEqual(LIMITS.ttlRecordsEveryMs);
  expect(keptMs).toBeLessThanOrEqual(rig.now - startedAt);
  await rig.run(10 * LIMITS.ttlRecordsEveryMs);
  expect(recordIn(rig.store).keptMs).toBeGreaterThan(keptMs + 8 * LIMITS.ttlRecordsEveryMs);
  expect(recordIn(rig.store).keptMs).toBeLessThanOrEqual(rig.now - startedAt);
  rig.checkRun();
});

it('records long TTLs and lock delays, including those of claims taken over', async () => {
  const rig = await WorkerRig.begin();
  const first = rig.start('a');
  await rig.run(SERVED_MS);
  const [slot] = first.served;
  const soon = SOON_MS + LIMITS.termPollAloneMs;
  await first.ask({ ...acquire(slot, 'delayed-0123456789abcdef', { name: 'x' }), lockDelayMs: 100 });
  await rig.run(soon);
  expect(recordIn(rig.store).askedMs).toBe(classOf(LIMITS.ttlUnrecordedMs + 1));
  await first.ask({ ...acquire(slot, 'long-0123456789abcdefghij', { name: 'y' }), ttlMs: HOUR_MS });
  await rig.run(soon);
  expect(recordIn(rig.store).askedMs).toBe(classOf(HOUR_MS));
  write(rig.store, { askedMs: 0, notedMs: 0, keptMs: 0 });
  first.killWithLease();
  rig.start('b');
  await rig.run(SERVED_MS);
  expect(recordIn(rig.store).askedMs).toBe(classOf(HOUR_MS));
  rig.checkRun();
});

it('merges the records of two shards', async () => {
  const random = new Random(1);
  const cluster = await beginCalm(random, 2, 16);
  const { scheduler } = cluster;
  const run = (ms: number): Promise<boolean> => scheduler.run(scheduler.now + ms);
  const [a, b] = cluster.stores;
  await run(SERVED_MS);
  write(a, { askedMs: HOUR_MS, notedMs: HOUR_MS, keptMs: 0 });
  write(b, { askedMs: 0, notedMs: 0, keptMs: 0 });
  await run(COUNTED_MS + 2 * LIMITS.ttlRecordsEveryMs);
  expect(recordIn(b)).toMatchObject({ askedMs: classOf(HOUR_MS), notedMs: HOUR_MS });
  expect([recordIn(a).keptMs > 0, recordIn(b).keptMs > 0]).toEqual([true, true]);
  expect(scheduler.crashes).toEqual([]);
});
