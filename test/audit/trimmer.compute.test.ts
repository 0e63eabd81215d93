/** How shards are trimmed, in virtual time. */
import { beforeEach, expect, it } from 'vitest';
import { Trimmer } from '../../src/audit/trimmer.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { PUBLISHING_KEY, RESTORES_KEY, trailKey, trailReaderKey } from '../../src/storage/slots/records.ts';
import { deleteReport, putReport } from '../../src/storage/trail/publishers.ts';
import type { ReaderRecord } from '../../src/storage/trail/readers.ts';
import type { ModelStore } from '../sim/world/model-store.ts';
import { TrailCluster } from './trail-cluster.ts';

const QUOTA_BYTES = 4 * LIMITS.trailBytesMin;
const ENTRY = new Uint8Array(LIMITS.trailBytesMin / 32 - LIMITS.keyOverheadBytes);
const GAP = 'error: the audit trail has a gap: the shard could not keep more of it';

let cluster: TrailCluster;
let shard: ModelStore;
let seq = 0;

beforeEach(() => {
  cluster = new TrailCluster(1);
  [, shard] = cluster.shards;
  const status = shard.status.bind(shard);
  shard.status = () => ({ ...status(), quotaBytes: QUOTA_BYTES, bytesInUse: 0 });
});

/** Starts a process whose only reader is the log `own`. */
function startTrimmer(expected: string[] = [], mayDelete = true): (revision: number) => Promise<number> {
  let trimmer: Trimmer;
  cluster.start(({ clock, stageOf, connections }) => {
    trimmer = new Trimmer(expected, clock, stageOf('backlog'), () => {});
    trimmer.mayDelete = mayDelete;
    trimmer.setBookmark('own', { positions: {} });
    trimmer.setStores(connections);
  });
  return async (revision) => {
    trimmer.setBookmark('own', { positions: { [shard.name]: revision } });
    return countAfter(5_000);
  };
}

async function countAfter(ms: number): Promise<number> {
  await cluster.pass(ms);
  return cluster.entriesIn(shard).length;
}

function write(count: number, value = Uint8Array.of(1), term: (i: number) => string = () => 'a'): number {
  for (let i = 0; i < count; i++) cluster.put(shard, trailKey(term(i), ++seq), value);
  return shard.revision;
}

function setReader(id: string, record: Partial<ReaderRecord>): void {
  cluster.put(
    shard,
    trailReaderKey(id),
    JSON.stringify({ revision: 0, at: cluster.clock.wallMs(), ...record }),
  );
}

it('deletes what all readers have passed, although this process never read it', async () => {
  const [first, second] = [write(LIMITS.trailPageKeys + 1), write(2)];
  setReader('other', {});
  expect(await startTrimmer()(second)).toBe(LIMITS.trailPageKeys + 3);
  setReader('other', { revision: first });
  expect(await countAfter(5_000)).toBe(2);
  setReader('other', { revision: first, silentMs: LIMITS.trailReaderMs - 10_000 });
  expect(await countAfter(5_000)).toBe(2);
  expect(await countAfter(10_000)).toBe(0);
  expect(cluster.logged).toEqual([expect.stringContaining('no longer kept for a reader')]);
});

it.each([40, -40])(
  'keeps entries for another reader when the wall clock steps by %i days and back',
  async (days) => {
    setReader('other', {});
    const pass = startTrimmer();
    for (const step of [days, -days]) {
      cluster.clock.jumpWall(step * 86_400_000);
      expect(await pass(write(1))).toBe(step === days ? 1 : 2);
      setReader('other', {});
    }
  },
);

it('deletes the entries of more terms than one transaction holds', async () => {
  const revision = write(2 * LIMITS.txnOpsMax, undefined, (i) => `term${i}`);
  expect(await startTrimmer()(revision)).toBe(0);
});

it('keeps entries for an expected reader that has no record, or an old one', async () => {
  const revision = write(1);
  expect(await startTrimmer(['kafka'])(revision)).toBe(1);
  setReader('kafka', { at: 0 });
  expect(await countAfter(5_000)).toBe(1);
  setReader('kafka', { revision });
  expect(await countAfter(5_000)).toBe(0);
});

it('keeps entries for a reader whose position is from before a restore', async () => {
  const history = `${Buffer.from(shard.get('holdfast/shard-id')!.value)}/`;
  setReader('other', { revision: 1_000, history });
  const pass = startTrimmer();
  expect(await pass(write(1))).toBe(0);
  cluster.put(shard, RESTORES_KEY, '1');
  expect(await pass(write(1))).toBe(1);
});

it('deletes entries from a full shard, which rejects positions', async () => {
  setReader('own', { revision: write(1) });
  shard.full = true;
  expect(await startTrimmer()(0)).toBe(0);
});

it('counts entries from before its start, and then gives up a reader that has missed some', async () => {
  setReader('retired', {});
  const revision = write(40, ENTRY);
  const pass = startTrimmer();
  expect(await pass(0)).toBe(32);
  expect(cluster.logged).toEqual([GAP]);
  expect(await pass(revision)).toBe(0);
});

it('keeps the newest entries for Kafka after an overflow, for as long as another process publishes', async () => {
  setReader('kafka', {});
  shard.txn({ compares: [], changes: [putReport('other', { weight: 1, canDeliver: false })] }, 'other');
  const revision = write(40, ENTRY);
  const pass = startTrimmer();
  expect([await pass(0), await pass(revision)]).toEqual([32, 32]);
  shard.txn({ compares: [], changes: [deleteReport('other')] }, 'other');
  expect(await countAfter(5_000)).toBe(0);
});

it('only records the position of a gateway', async () => {
  expect(await startTrimmer([], false)(write(40, ENTRY))).toBe(40);
  expect(shard.get(trailReaderKey('own'))).toBeDefined();
});

it('bounds the number of tiny entries, and does not walk them again while they wait', async () => {
  const fitting = LIMITS.trailBytesMin / LIMITS.keyOverheadBytes;
  write(fitting + 1_000);
  const kept = await startTrimmer()(0);
  expect(kept / fitting).toBeCloseTo(1, 2);
  shard.compact(shard.revision);
  shard.reads.keysWalked = 0;
  await cluster.pass(10 * LIMITS.trailTrimMs);
  expect(shard.reads.keysWalked).toBeLessThan(kept / 10);
});

it.each([
  ['Kafka is down', () => (cluster.isKafkaDown = true)],
  ['the record of the publishers is damaged', () => cluster.put(shard, PUBLISHING_KEY, '{')],
])('warns, and then keeps the limit, while %s', async (_, fail) => {
  cluster.start();
  await cluster.pass(3_000);
  fail();
  const slots = Array.from({ length: 256 }, () => 0);
  for (let i = 0; i < 45; i++) {
    cluster.commit(shard, slots, { name: 'n'.repeat(1_000) });
    await cluster.pass(1_000);
  }
  expect(await countAfter(5_000)).toBe(32);
  const warned = cluster.logged.findIndex((line) => line.includes('more than half'));
  expect(warned).toBeGreaterThanOrEqual(0);
  expect(cluster.logged.indexOf(GAP)).toBeGreaterThan(warned);
});

it('shrinks the backlog of a shard that is nearly half full', async () => {
  const status = shard.status.bind(shard);
  shard.status = () => ({ ...status(), quotaBytes: 8 * QUOTA_BYTES, bytesInUse: 4 * QUOTA_BYTES });
  const pass = startTrimmer();
  await pass(0);
  write(48, ENTRY);
  expect(await pass(0)).toBe(24);
});

it('keeps a small backlog while slow compactions fill the shard with history', async () => {
  const status = shard.status.bind(shard);
  const sizes = { quotaBytes: 8 * QUOTA_BYTES, bytesInUse: 6 * QUOTA_BYTES };
  shard.status = () => ({ ...status(), ...sizes, isCompactionSlow: true });
  const pass = startTrimmer();
  await pass(0);
  write(48, ENTRY);
  expect(await pass(0)).toBe(48);
  write(32, ENTRY);
  expect(await pass(0)).toBe(40);
});

it('keeps the backlog of an embedded shard to a quarter of a small disk', async () => {
  const status = shard.status.bind(shard);
  const disk = { capacityBytes: 2 * LIMITS.trailBytesMin, roomBytes: LIMITS.trailBytesMin };
  shard.status = () => ({ ...status(), quotaBytes: 0, disk });
  write(40, ENTRY);
  expect(await startTrimmer()(0)).toBe(16);
});
