/** How workers keep the TTL record of a shard up to date. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { READABLE_FORMATS } from '../../../src/storage/slots/formats.ts';
import { encodeTermRecord, journalKey, SLOT_PREFIX, termKey } from '../../../src/storage/slots/records.ts';
import { classOf, keptMsMax, type TtlRecord } from '../../../src/storage/slots/longest-ttl.ts';
import { beginCalm } from '../../sim/cluster.ts';
import type { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { acquire, allSlots, WorkerRig, SOON_MS } from '../rig.ts';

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

it('counts how long all processes have recorded TTLs, and restarts after one that does not', async () => {
  const rig = await WorkerRig.begin();
  rig.start('a');
  await rig.run(SERVED_MS);
  expect(recordIn(rig.store).keptMs).toBe(keptMsMax());
  const { ttls: _, ...formats } = READABLE_FORMATS;
  const record = { process: 'old', address: '', version: '0', lane: 0, born: 1, formats, seq: 0 };
  const value = encodeTermRecord({ ...record, state: 'leaving' });
  rig.store.txn({ compares: [], changes: [{ put: termKey('old'), value }] }, 'test');
  await rig.run(SOON_MS + LIMITS.termPollAloneMs);
  expect(recordIn(rig.store).keptMs).toBe(0);
  await rig.run(2 * COUNTED_MS);
  expect(recordIn(rig.store).keptMs).toBe(0);
  rig.store.txn({ compares: [], changes: [{ delete: termKey('old') }] }, 'test');
  const endedAt = rig.now;
  await rig.run(COUNTED_MS);
  const { keptMs } = recordIn(rig.store);
  expect(keptMs).toBeGreaterThanOrEqual(LIMITS.ttlRecordsEveryMs);
  expect(keptMs).toBeLessThanOrEqual(rig.now - endedAt);
  await rig.run(10 * LIMITS.ttlRecordsEveryMs);
  expect(recordIn(rig.store).keptMs).toBeGreaterThan(keptMs + 8 * LIMITS.ttlRecordsEveryMs);
  expect(recordIn(rig.store).keptMs).toBeLessThanOrEqual(rig.now - endedAt);
  rig.checkRun();
});

it('does not count while it cannot see which processes use another shard', async () => {
  const rig = await WorkerRig.begin(1, 2);
  write(rig.store, { askedMs: 0, notedMs: 0, keptMs: 0 });
  const a = rig.start('a');
  await rig.run(SERVED_MS + COUNTED_MS);
  a.connections[1].partitioned = true;
  await rig.run(LIMITS.callTimeoutMs + COUNTED_MS);
  const { keptMs } = recordIn(rig.store);
  expect(keptMs).toBeLessThan(keptMsMax());
  await rig.run(2 * COUNTED_MS);
  expect(recordIn(rig.store).keptMs).toBe(keptMs);
  a.connections[1].heal();
  await rig.run(2 * COUNTED_MS);
  expect(recordIn(rig.store).keptMs).toBeGreaterThan(keptMs);
  rig.checkRun();
});

it.each([true, false])(
  'keeps counting after a full stop if the last owners recorded TTLs: %s',
  async (kept) => {
    const rig = await WorkerRig.begin();
    const first = rig.start('a');
    await rig.run(SERVED_MS);
    const { term } = first;
    first.killWithLease();
    if (!kept) rig.store.txn({ compares: [], changes: [{ delete: journalKey(term, 0) }] }, 'test');
    const from = rig.store.log.length;
    const second = rig.start('b');
    await rig.run(SERVED_MS);
    expect(second.served.size).toBeGreaterThan(0);
    expect(recordIn(rig.store).keptMs).toBe(kept ? keptMsMax() : 0);
    const written = rig.store.log.slice(from).flatMap(({ changes }) => changes.map(({ key }) => key));
    const cleared = written.indexOf(TTL_RECORD_KEY);
    // The claims overwrite the previous owners.
    if (!kept) expect(cleared).toBeLessThan(written.findIndex((key) => key.startsWith(SLOT_PREFIX)));
    rig.checkRun();
  },
);

it('keeps counting after a handover to a term that has ended and whose journal is deleted', async () => {
  const { rig, workers } = await WorkerRig.resolved('a');
  const [a] = workers;
  const b = rig.start('b');
  await rig.run(SOON_MS);
  const { term } = b;
  expect(b.served.size).toBe(0);
  rig.scheduler.pause(b.domain);
  a.worker.setReachable(false);
  await rig.run(SOON_MS);
  expect(allSlots().some((slot) => rig.record(slot).next === term)).toBe(true);
  for (const worker of [a, b]) worker.killWithLease();
  rig.store.txn({ compares: [], changes: [{ delete: journalKey(term, 0) }] }, 'test');
  const successor = rig.start('c');
  await rig.run(SERVED_MS);
  expect(successor.served.size).toBe(allSlots().length);
  expect(recordIn(rig.store).keptMs).toBe(keptMsMax());
  rig.checkRun();
});

it('records long TTLs and lock delays that older versions accepted, including those of claims taken over', async () => {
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

it('merges the records of two shards, and counts only while all processes serve both', async () => {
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
  // One of the processes does not reach the first shard.
  const [, second] = cluster.machines;
  for (const connection of second!.connections) if (connection.name === a.name) connection.partitioned = true;
  await run(SERVED_MS);
  const before = recordIn(a).keptMs;
  await run(4 * LIMITS.ttlRecordsEveryMs);
  expect(recordIn(a).keptMs).toBe(before);
  for (const connection of second!.connections) connection.heal();
  await run(COUNTED_MS + SERVED_MS);
  expect(recordIn(a).keptMs).toBeGreaterThan(before);
  expect(scheduler.crashes).toEqual([]);
});
