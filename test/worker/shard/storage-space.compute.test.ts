/** How workers react when a store becomes full. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { prefixEnd, ShardError, type ShardStatus } from '../../../src/storage/store.ts';
import { JOURNAL_PREFIX } from '../../../src/storage/slots/records.ts';
import { acquire, WorkerRig, setLimits, SOON_MS, type RigWorker } from '../rig.ts';

/** Long enough to check how full the store is, delete old journal, and check again. */
const CUT_MS = 3 * LIMITS.statusEveryMs;

/** Changes the status that the worker gets from its etcd. */
function report(worker: RigWorker, more: Partial<ShardStatus>): void {
  const status = worker.connection.status.bind(worker.connection);
  worker.connection.status = async () => ({ ...(await status()), ...more });
}

const warningsOf = (worker: RigWorker): string[] =>
  worker
    .said('log')
    .flatMap(({ level, message }) => (level === 'warn' || level === 'error' ? [message] : []));

const journalBytes = ({ store }: WorkerRig): number =>
  store
    .range(JOURNAL_PREFIX, prefixEnd(JOURNAL_PREFIX), 100_000, false)
    .entries.reduce((sum, { value }) => sum + value.length, 0);

async function alone(): Promise<{ rig: WorkerRig; a: RigWorker }> {
  const { rig, workers } = await WorkerRig.resolved('a');
  return { rig, a: workers[0] };
}

it('a store filled by its own journal is cleaned up, even without requests', async () => {
  const { rig, a } = await alone();
  const quotaBytes = 2 * rig.store.status().bytesInUse + 200_000;
  for (let i = 0; i < 150; i++) {
    const op = { slot: i % 8, name: `lock ${i % 8}`, token: `token-${i}-0123456789abcdef` };
    expect((await a.ask({ kind: 'acquire', ttlMs: 30_000, metadata: 'x'.repeat(1_000), ...op })).status).toBe(
      201,
    );
    expect((await a.ask({ kind: 'release', ...op })).status).toBe(204);
  }
  expect(rig.store.status().bytesInUse).toBeGreaterThan(quotaBytes / 2);
  report(a, { quotaBytes });
  expect(await rig.until(() => warningsOf(a).some((line) => line.includes('rejected')), CUT_MS, 10)).toBe(
    true,
  );
  expect(await a.ask(acquire(1, 'while-it-is-full-0123456789'))).toMatchObject({
    code: 'overloaded',
    detail: expect.stringContaining('etcd storage quota of shard s0'),
  });
  await rig.run(CUT_MS);
  expect(journalBytes(rig)).toBeLessThan(1_000);
  expect((await a.ask(acquire(1, 'once-there-is-room-0123456789'))).status).toBe(201);
  rig.check();
});

it('a small quota keeps the journal short before space runs low', async () => {
  const KiB = 1_024;
  setLimits({ journalBytesMax: 4_096 * KiB, journalTrimBytes: 32 * KiB, workerSpaceBytesMin: 256 * KiB });
  const { rig, a } = await alone();
  report(a, { quotaBytes: 1_600 * KiB, bytesInUse: 0 });
  await rig.run(LIMITS.statusEveryMs + SOON_MS);
  let longest = 0;
  for (let i = 0; i < 20; i++) {
    const ops = Array.from({ length: 50 }, (_, at) => {
      return { slot: at % 8, name: `lock ${at}`, token: `token-${i}-${at}-0123456789abcdef` };
    });
    const metadata = 'x'.repeat(1_000);
    const taken = a.send(ops.map((op) => ({ kind: 'acquire', ttlMs: 30_000, metadata, ...op })));
    const ended = a.send(ops.map((op) => ({ kind: 'release', ...op })));
    expect(await rig.until(() => [...taken, ...ended].every((id) => a.responses.has(id)), 1_000, 5)).toBe(
      true,
    );
    longest = Math.max(longest, journalBytes(rig));
  }
  expect(longest).toBeGreaterThan(100 * KiB);
  expect(longest).toBeLessThan(600 * KiB);
  rig.check();
});

it('a disk is measured as it fills, and keeps its last space for ending locks', async () => {
  const { rig, a } = await alone();
  const capacityBytes = 2 * rig.store.status().bytesInUse + 200_000;
  report(a, { disk: { capacityBytes, roomBytes: 20_000 } });
  await rig.run(LIMITS.statusEveryMs + SOON_MS);
  const leak = (i: number) => acquire(i % 8, 'token', { name: `leak ${i}`, metadata: 'x'.repeat(1_000) });
  let leaked = 0;
  while (leaked < 200 && (await a.ask(leak(leaked))).status === 201) leaked++;
  expect(leaked).toBeLessThan(120);
  await rig.run(CUT_MS);
  a.killWithLease();
  report(rig.start('restarted'), { disk: { capacityBytes, roomBytes: 20_000 } });
  await rig.run(CUT_MS);
  expect(rig.record(0).checkpoint).toBeNull();
  await rig.run(30_000 + CUT_MS);
  expect(journalBytes(rig)).toBeLessThan(5_000);
  rig.check();
});

it('a disk stays open while what could be deleted takes over half of it, up to three quarters', async () => {
  const { rig, a } = await alone();
  const capacityBytes = 100_000_000;
  const statusAt = async (share: number, ms: number): Promise<unknown> => {
    report(a, { bytesInUse: share * capacityBytes, disk: { capacityBytes, roomBytes: capacityBytes / 4 } });
    await rig.run(ms + SOON_MS);
    return (await a.ask(acquire(1, 'token', { name: `at ${share}` }))).status;
  };
  expect([await statusAt(0.7, CUT_MS), await statusAt(0.8, CUT_MS), await statusAt(0.6, 2_000)]).toEqual([
    201, 503, 201,
  ]);
  rig.check();
});

it('etcd stays open up to seven eighths of its quota, but only while it compacts slowly', async () => {
  const { rig, a } = await alone();
  const quotaBytes = 1_000_000_000;
  const statusAt = async (share: number): Promise<unknown> => {
    report(a, { quotaBytes, bytesInUse: share * quotaBytes });
    await rig.run(LIMITS.statusEveryMs + SOON_MS);
    return (await a.ask(acquire(1, 'token', { name: `at ${share}` }))).status;
  };
  expect(await statusAt(0.6)).toBe(503);
  const checkpoint = rig.record(1).checkpoint;
  report(a, { isCompactionSlow: true });
  expect([await statusAt(0.8), await statusAt(0.9), await statusAt(0.7)]).toEqual([201, 503, 201]);
  // Checkpoints that shorten the journal would only add to the history.
  expect(rig.record(1).checkpoint).toEqual(checkpoint);
  rig.check();
});

it('spaces out the commits only above three eighths of the quota', async () => {
  const { rig, a } = await alone();
  const commit = a.connection.commit.bind(a.connection);
  let sentAt: number[] = [];
  a.connection.commit = (...args) => (sentAt.push(rig.scheduler.now), commit(...args));
  const shortestGapAt = async (bytesInUse: number): Promise<number> => {
    report(a, { quotaBytes: 1e9, bytesInUse, isCompactionSlow: true });
    await rig.run(LIMITS.statusEveryMs + SOON_MS);
    sentAt = [];
    const ids: number[] = [];
    for (let i = 0; i < 100; i++) {
      ids.push(...a.send([acquire(1, 'token', { name: `${bytesInUse} ${i}` })]));
      await rig.run(1);
    }
    await rig.run(SOON_MS);
    expect(ids.filter((id) => !a.responses.has(id))).toEqual([]);
    return Math.min(...sentAt.slice(1).map((at, i) => at - sentAt[i]));
  };
  expect(await shortestGapAt(4e8)).toBeGreaterThan(4.9);
  expect(await shortestGapAt(3.5e8)).toBeLessThan(4.9);
  rig.check();
});

it('a slow compaction leaves twice the size of the locks free', async () => {
  const { rig, a } = await alone();
  report(a, { quotaBytes: 1_000_000, bytesInUse: 675_000, isCompactionSlow: true });
  const leak = (i: number) => acquire(i % 8, 'token', { name: `leak ${i}`, metadata: 'x'.repeat(1_000) });
  await rig.run(LIMITS.statusEveryMs + SOON_MS);
  let leaked = 0;
  while (leaked < 200 && (await a.ask(leak(leaked))).status === 201) leaked++;
  expect(leaked).toBeGreaterThan(85);
  expect(leaked).toBeLessThan(110);
  rig.check();
});

it('locks may use half of a disk', async () => {
  const { rig, a } = await alone();
  report(a, { bytesInUse: 110_000, disk: { capacityBytes: 200_000, roomBytes: 1e9 } });
  const leak = (i: number) => acquire(i % 8, 'token', { name: `leak ${i}`, metadata: 'x'.repeat(1_000) });
  await rig.run(LIMITS.statusEveryMs + SOON_MS);
  let leaked = 0;
  while (leaked < 200 && (await a.ask(leak(leaked))).status === 201) leaked++;
  expect(leaked).toBeGreaterThan(85);
  expect(leaked).toBeLessThan(110);
  rig.check();
});

it('warns once about a quota that is unknown or too small', async () => {
  for (const [quotaBytes, words] of [
    [0, /quotaBytes/],
    [16 * 1024 ** 2, /quota-backend-bytes=/],
  ] as const) {
    const { rig, a } = await alone();
    report(a, { quotaBytes, bytesInUse: 0 });
    await rig.run(CUT_MS);
    expect(warningsOf(a).filter((line) => words.test(line))).toHaveLength(1);
    rig.checkRun();
  }
});

it("rejects acquires while etcd's NOSPACE alarm is raised, whatever the quota is", async () => {
  const { rig, a } = await alone();
  const status = a.connection.status.bind(a.connection);
  let noSpace = true;
  a.connection.status = async () => ({ ...(await status()), noSpace });
  await rig.run(LIMITS.statusEveryMs + SOON_MS);
  expect(await a.ask(acquire(1, 'while-it-is-full-0123456789'))).toMatchObject({ code: 'overloaded' });
  expect(warningsOf(a)).toContainEqual(expect.stringMatching(/NOSPACE.*operating\/etcd\.md/));
  noSpace = false;
  await rig.run(LIMITS.statusEveryMs + SOON_MS);
  expect((await a.ask(acquire(1, 'once-there-is-room-0123456789'))).status).toBe(201);
});

it('warns once if etcd denies compaction, unless something else compacts the history', async () => {
  for (const others of [false, true]) {
    const rig = await WorkerRig.begin();
    if (others) rig.store.compact(rig.store.revision);
    const a = rig.start('a');
    a.connection.compact = () => Promise.reject(new ShardError('rejected', 'permission denied'));
    await rig.run(10 * LIMITS.compactEveryMs);
    const warnings = () => warningsOf(a).filter((line) => line.includes('auto-compaction'));
    expect(warnings()).toHaveLength(others ? 0 : 1);
    // From now on nothing compacts the history, but there is still only one warning.
    await rig.run(LIMITS.historyMsMax + 10 * LIMITS.compactEveryMs);
    expect(warnings()).toHaveLength(1);
    rig.checkRun();
  }
});
