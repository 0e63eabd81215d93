/** What a worker does with the records of firings over time, in virtual time. */
import { describe, expect, test, vi } from 'vitest';
import { systemClock } from '../../../src/platform/clock.ts';
import { Reason } from '../../../src/platform/metrics/general-path.ts';
import type { JobsReport } from '../../../src/platform/metrics/job-samples.ts';
import { ShardJobRoom } from '../../../src/worker/ops/jobs/job-room.ts';
import { alone, entries, loseNext, SLOT } from '../attached-clients-rig.ts';
import { acquire, type RigWorker, SLOTS, WorkerRig } from '../rig.ts';
import type { WorkerOp } from '../words.ts';

const MIB = 2 ** 20;
const DAY_MS = 86_400_000;
let tokens = 0;

function firing(
  key: string,
  more: Partial<WorkerOp> = {},
  outcome: 'succeeded' | 'failed' = 'succeeded',
): WorkerOp[] {
  const claim = { slot: SLOT, name: 'job', token: `uuid:t${++tokens}`, ...more };
  return [
    { ...claim, kind: 'acquire', firing: key },
    { ...claim, kind: 'release', flags: [outcome] },
  ];
}

/** Returns the error codes of the acquires. */
async function fire(rig: WorkerRig, worker: RigWorker, ...firings: WorkerOp[][]): Promise<string[]> {
  const ids = worker.send(firings.flat());
  expect(await rig.until(() => ids.every((id) => worker.responses.has(id)), 8_000)).toBe(true);
  return ids.filter((_, i) => i % 2 === 0).map((id) => worker.responses.get(id)!.code);
}

async function isKnown(worker: RigWorker, key: string, name = 'job', slot = SLOT): Promise<boolean> {
  return (await worker.ask({ kind: 'jobGet', slot, name, limit: 1_000 })).detail.includes(`"key":"${key}"`);
}

async function successor(rig: WorkerRig, name: string): Promise<RigWorker> {
  const worker = rig.start(name);
  expect(await rig.until(() => worker.served.size === SLOTS, 30_000)).toBe(true);
  return worker;
}

function reportOf(worker: RigWorker): JobsReport | undefined {
  return worker.said('jobs').at(-1)?.report;
}

describe('a keep', () => {
  test.each([
    ['crashes', 7],
    ['stops', 5],
  ] as const)('of 14 s ends in runs of 3 s between %s, but not early', async (how, runsMax) => {
    const { rig, a } = await alone();
    let worker = a;
    await fire(rig, worker, firing('mon', { keepMs: 14_000 }));
    let runs = 1;
    for (await rig.run(3_000); await isKnown(worker, 'mon'); await rig.run(3_000)) {
      expect(++runs).toBeLessThanOrEqual(runsMax);
      if (how === 'crashes') worker.killWithLease();
      else void worker.worker.stop();
      await rig.run(20_000);
      worker = await successor(rig, `run ${runs}`);
    }
    expect(runs).toBeGreaterThanOrEqual(5);
    rig.check();
  });

  test('ignores a jump of the wall clock, and leaves an idle journal when it is over', async () => {
    const { rig, a } = await alone();
    await fire(rig, a, firing('mon', { keepMs: 10_000 }));
    a.clock.jumpWall(3 * DAY_MS);
    await rig.run(9_900);
    expect(await fire(rig, a, firing('mon'))).toEqual(['already_succeeded']);
    await rig.run(1_000);
    expect(reportOf(a)).toMatchObject({ jobs: 0, records: 0, samples: [] });
    const written = entries(rig);
    await rig.run(30_000);
    expect(entries(rig)).toBe(written);
    rig.check();
  });

  test('goes on after a handover and a move to another shard', async () => {
    const rig = await WorkerRig.begin(1, 2);
    const a = await successor(rig, 'a');
    await rig.run(60_000);
    await fire(rig, a, firing('mon', { keepMs: 60_000 }));
    const endsAt = rig.now + 60_000;
    await rig.run(5_000);
    const shards = rig.stores.map(({ name }, weight) => ({ name, weight }));
    a.worker.setShardTargets({ shards, movesPerSecond: 1_000 });
    await rig.run(5_000);
    expect(a.worker.host.served.shardOf(SLOT)).toBe(1);
    const b = rig.start('b');
    b.worker.setShardTargets({ shards, movesPerSecond: 1_000 });
    await rig.run(1_000);
    void a.worker.leave();
    await rig.run(endsAt - 100 - rig.now);
    expect(await isKnown(b, 'mon')).toBe(true);
    await rig.run(600);
    expect(await isKnown(b, 'mon')).toBe(false);
    expect(reportOf(a)).toMatchObject({ jobs: 0 });
    rig.check();
  });
});

test('a success whose commit was lost is not kept in memory', async () => {
  const { rig, a } = await alone();
  const [start, end] = firing('mon');
  await a.ask(start);
  loseNext(rig, a);
  expect((await a.ask(end)).status).toBeGreaterThan(500);
  await rig.run(2_000);
  expect((await a.ask({ kind: 'jobGet', slot: SLOT, name: 'job', limit: 1 })).detail).toContain('"running"');
  expect((await a.ask(end)).status).toBe(204);
  rig.check();
});

test('a quota counts no records, and does not hide a success', async () => {
  const { rig, a } = await alone();
  a.worker.setQuotas([{ scope: 'namespaces', name: '*', locks: 1, waiters: 1, sessions: 1, sockets: 1 }]);
  expect(await fire(rig, a, firing('mon'), firing('tue'), firing('wed'))).toEqual(['', '', '']);
  expect((await a.ask(acquire(1, 'uuid:lock'))).status).toBe(201);
  expect(await fire(rig, a, firing('mon'), firing('thu'))).toEqual(['already_succeeded', 'quota_exceeded']);
  rig.check();
});

describe('with 1 MiB of room', () => {
  const SMALL = { hasTrail: true, memory: { limitBytes: 32 * MIB, residentBytes: () => 0 } };

  async function small(): Promise<{ rig: WorkerRig; a: RigWorker }> {
    const rig = await WorkerRig.begin();
    const a = rig.start('a', SMALL);
    await rig.run(1_000);
    return { rig, a };
  }

  const named = (from: number, count: number): WorkerOp[][] =>
    Array.from({ length: count }, (_, i) => firing('k', { name: `n${from + i}`, slot: (from + i) % SLOTS }));

  test('a flood of names is rejected, while locks and a known job go on', async () => {
    const { rig, a } = await small();
    await fire(rig, a, firing('mon'));
    const codes = await fire(rig, a, ...named(0, 2_500));
    expect(new Set(codes)).toEqual(new Set(['', 'quota_exceeded']));
    await rig.run(2_000);
    expect(await fire(rig, a, firing('tue'), ...named(0, 1))).toEqual(['', 'already_succeeded']);
    expect((await a.ask(acquire(1, 'uuid:lock'))).status).toBe(201);
    await rig.run(1_000);
    const { samples, jobs } = reportOf(a)!;
    expect([samples.length, samples[0].name, jobs]).toEqual([
      1_000,
      'job',
      codes.indexOf('quota_exceeded') + 1,
    ]);
    expect(a.said('log').filter(({ message }) => message.includes('firings are rejected'))).toMatchObject([
      { level: 'warn', fields: { job: `n${codes.indexOf('quota_exceeded')}` } },
    ]);
    rig.check();
  });

  test("the oldest spare records make room, but no success and no job's newest failure within its keep", async () => {
    const { rig, a } = await small();
    await fire(rig, a, firing('mon'), firing('tue', {}, 'failed'), firing('wed', {}, 'failed'));
    for (let from = 0; from < 4_500; from += 150) {
      const failures = Array.from({ length: 150 }, (_, i) =>
        firing(`k${from + i}`, { name: `n${i % 5}`, slot: i % 5 }, 'failed'),
      );
      expect(new Set(await fire(rig, a, ...failures))).toEqual(new Set(['']));
      await rig.run(500);
    }
    const kept: boolean[] = [];
    for (let i = 0; i < 4_500; i += 150) kept.push(await isKnown(a, `k${i}`, 'n0', 0));
    expect(kept.map(Number).join('')).toMatch(/^0{18,}1{7,}$/);
    expect([await isKnown(a, 'mon'), await isKnown(a, 'tue'), await isKnown(a, 'wed')]).toEqual([
      true,
      false,
      true,
    ]);
    rig.check();
  });

  test.each(['stops', 'crashes'])(
    'what fitted still fits when an owner %s, and while it returns',
    async (how) => {
      const rig = await WorkerRig.begin();
      const [a, b, c] = ['a', 'b', 'c'].map((name) => rig.start(name, SMALL));
      await rig.run(60_000);
      // One job fills 70 % of each owner's room, so a successor has 140 %.
      const slots = [a, b, c].map(({ served }) => [...served.keys()][0]);
      for (const [i, worker] of [a, b, c].entries()) {
        const keys = Array.from({ length: 1_000 }, (_, key) => String(key).padEnd(440, '.'));
        expect(
          new Set(await fire(rig, worker, ...keys.map((key) => firing(key, { slot: slots[i] })))),
        ).toEqual(new Set(['']));
      }
      const codes = new Set<string>();
      const keepFiring = async (workers: RigWorker[], ms: number): Promise<void> => {
        for (const end = rig.now + ms; rig.now < end; await rig.run(1_000))
          for (const worker of workers)
            for (const slot of slots.filter((one) => worker.served.has(one)))
              codes.add((await fire(rig, worker, firing(`at ${rig.now}`, { slot, keepMs: 1_000 })))[0]);
      };
      if (how === 'stops') void c.worker.leave().then(() => c.worker.stop());
      else c.killWithLease();
      await keepFiring([a, b], 20_000);
      expect(Math.max(reportOf(a)!.records, reportOf(b)!.records)).toBeGreaterThanOrEqual(2_000);
      await keepFiring([a, b, rig.start('c', SMALL)], 40_000);
      expect(codes).not.toContain('quota_exceeded');
      expect(reportOf(a)!.fullness).toBeCloseTo(0.7, 1);
      rig.check();
    },
  );
});

test("the room stays within a worker's heap, however much memory the machine has", () => {
  const dependencies = { memory: { limitBytes: 2 ** 40, residentBytes: () => 0 } };
  const shards = [{ jobRoom: { memoryBytes: 512 * MIB, isStandingIn: false } }];
  const host = { clock: systemClock, workers: 1, dependencies, shards };
  expect(new ShardJobRoom(host, { space: { shareBytes: Infinity } } as never).fullness()).toBe(1);
});

test("the reported use of the room includes a slot's own limit", async () => {
  const { rig, a } = await alone();
  await fire(rig, a, ...Array.from({ length: 320 }, (_, key) => firing(String(key).padEnd(472, '.'))));
  await rig.run(1_000);
  expect(reportOf(a)!.fullness).toBeCloseTo(0.01, 3);
});

test("a firing's lock is not counted as one with an Idempotency-Key", async () => {
  const { a } = await alone();
  const [start] = firing('mon');
  await a.ask(start);
  const counted = vi.spyOn(a.worker.host.counters, 'countGeneralPath');
  await a.ask({ kind: 'renew', slot: SLOT, name: 'job', token: start.token! });
  expect(counted.mock.calls).toEqual([[Reason.other_op]]);
});

test('a job is reported as failing until an attempt succeeds', async () => {
  const { rig, a } = await alone();
  const name = 'team\0bericht ü';
  const sampleAfter = async (op: WorkerOp): Promise<unknown> => {
    await a.ask(op);
    await rig.run(1_000);
    return reportOf(a)!.samples[0];
  };
  await fire(rig, a, firing('mon', { name }, 'failed'));
  const [start, end] = firing('tue', { name });
  const labels = { namespace: 'team', name: 'bericht ü', failures: 1 };
  const runningSince = expect.closeTo(a.clock.wallMs(), -1) as number;
  expect(await sampleAfter(start)).toMatchObject({
    ...labels,
    isFailing: true,
    lastSuccessAt: 0,
    runningSince,
  });
  const endedAt = expect.closeTo(a.clock.wallMs(), -1) as number;
  expect(await sampleAfter(end)).toMatchObject({
    ...labels,
    isFailing: false,
    lastSuccessAt: endedAt,
    runningSince: 0,
  });
  rig.check();
});
