/** The size of commits, checkpoints that span several of them, and commits that can never succeed. */
import { describe, expect, it, vi } from 'vitest';
import { EFFECT_BYTES_MAX } from '../../../src/lock/journal/effects.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { encodeCommit } from '../../../src/storage/etcd/grpc/messages.ts';
import { type Commit, CommitTooLarge, ShardError } from '../../../src/storage/store.ts';
import { holdUp } from '../attached-clients-rig.ts';
import { acquire, allSlots, type RigWorker, setLimits, type SlotOp, SOON_MS, WorkerRig } from '../rig.ts';

const KiB = 1024;

/** Acquires of about 1 KiB each. */
function largeAcquires(count: number, slots: readonly number[], prefix = ''): SlotOp[] {
  const metadata = JSON.stringify({ note: 'x'.repeat(500) });
  return Array.from({ length: count }, (_, i) =>
    acquire(slots[i % slots.length], 'holder', { name: `${prefix}${i}`.padEnd(500, '-'), metadata }),
  );
}

function wireBytes(commit: Commit): number {
  return encodeCommit(commit).reduce((sum, piece) => sum + piece.length, 0);
}

/** Commits for which `faultOf` returns an error fail with it, and never reach the store. */
function intercept({ connection }: RigWorker, faultOf: (commit: Commit) => Error | undefined): void {
  const send = connection.commit.bind(connection);
  connection.commit = (commit) => {
    const fault = faultOf(commit);
    return fault === undefined ? send(commit) : Promise.reject(fault);
  };
}

async function alone(hasTrail = false): Promise<{ rig: WorkerRig; a: RigWorker }> {
  const rig = await WorkerRig.begin();
  const a = rig.start('a', { hasTrail });
  await rig.run(SOON_MS);
  return { rig, a };
}

function errorsOf(worker: RigWorker): unknown[] {
  return worker.said('log').flatMap(({ level, fields }) => (level === 'error' ? [fields.error] : []));
}

describe('the size of a commit', () => {
  it('leaves space for the parts that cannot wait', () => {
    const entries = Math.max(LIMITS.entryBytesMax, LIMITS.auditedEntryBytesMax + LIMITS.trailEntryBytesMax);
    const state = Math.max(LIMITS.checkpointChunkBytes, LIMITS.arrivedBytesMax);
    expect(entries + state).toBeLessThan(LIMITS.commitBytesMax);
  });

  it.each([
    ['without', false, LIMITS.entryBytesMax],
    ['with', true, LIMITS.auditedEntryBytesMax],
  ])('%s an audit trail stays below 1 MiB, also in a handover', async (_, hasTrail, entryBytes) => {
    setLimits({ journalBytesMax: 0 });
    const { rig, a } = await alone(hasTrail);
    const commits: { entry: number; all: number }[] = [];
    intercept(a, (one) => void commits.push({ entry: one.entryEnd - one.entryAt, all: wireBytes(one) }));
    a.send(largeAcquires(3_000, [1, 2, 3]));
    const b = rig.start('b', { hasTrail });
    await rig.run(SOON_MS);
    a.worker.shards[0].setState('leaving');
    expect(await rig.until(() => [1, 2, 3].every((slot) => b.served.has(slot)), 5_000, 50)).toBe(true);
    const unusedBytes = entryBytes - Math.max(...commits.map(({ entry }) => entry));
    expect(Math.abs(unusedBytes)).toBeLessThan(EFFECT_BYTES_MAX);
    expect(Math.max(...commits.map(({ all }) => all))).toBeLessThan(1_024 * KiB);
    rig.checkRun();
  });

  it('shrinks until entries and checkpoints pass a lower limit', async () => {
    const { rig, a } = await alone();
    const cause = new ShardError('rejected', 'HTTP status 413', { reason: 'too_large' });
    a.send(largeAcquires(300, [1]));
    await rig.run(SOON_MS);
    intercept(a, (one) =>
      wireBytes(one) > 100 * KiB ? new CommitTooLarge(wireBytes(one), cause) : undefined,
    );
    a.send(largeAcquires(300, [1], 'lost'));
    await rig.run(5_000);
    const ids = a.send(largeAcquires(300, [1], 'later'));
    await rig.run(SOON_MS);
    expect(new Set(ids.map((id) => a.responses.get(id)?.status))).toEqual(new Set([201]));
    expect(rig.record(1).checkpoint?.bytes).toBeGreaterThan(300_000);
    expect(a.counters.commitsTooLarge(0)).toBe(2);
  });
});

describe('between two chunks of a checkpoint', () => {
  /** Makes a slot of `a` large, and calls `then` when the first of two commits with its checkpoint is sent. */
  async function atFirstChunks(then: (a: RigWorker, b: RigWorker, slot: number) => void) {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    const [slot] = a.served;
    const ops = largeAcquires(10, [slot]);
    for (const op of ops) await a.ask(op);
    setLimits({
      journalBytesMax: 0,
      journalTrimBytes: 0,
      checkpointChunkBytes: 4 * KiB,
      checkpointShareBytes: 7 * KiB,
    });
    a.send([acquire(slot, 'last')]);
    then(a, b, slot);
    expect(await rig.until(() => b.served.has(slot), 2 * LIMITS.leaseTtlMs, 5)).toBe(true);
    expect((await b.ask({ ...ops[0], token: 'other' })).status).toBe(409);
    rig.check();
  }

  it('its slot can be handed over', () =>
    atFirstChunks((a, b, slot) =>
      a.worker.shards[0].handovers.plan(new Map([[slot, b.term]]), {
        slots: 1,
        bytes: Infinity,
        ageMs: Infinity,
      }),
    ));

  it('its owner can die', () => atFirstChunks((a) => a.kill()));
});

describe('a commit that keeps failing', () => {
  const LATER_MS = LIMITS.commitFailingMs + 4_000;

  it.each([
    ['is invalid', new ShardError('rejected', 'duplicate key', { reason: 'invalid' }), SOON_MS, 503],
    ['is rejected without a known reason', new ShardError('rejected', 'no'), LATER_MS, 504],
    ['is cut off by a proxy', new ShardError('unknown', 'stream reset'), LATER_MS, 504],
    ['throws', new TypeError('a bug'), LATER_MS, 504],
  ])('because it %s ends the term, and no acknowledged lock is lost', async (_, fault, withinMs, status) => {
    const { rig, a } = await alone();
    const { term } = a;
    await a.ask(acquire(1, 'first'));
    intercept(a, ({ termKey }) => (termKey.endsWith(term) ? fault : undefined));
    const [id] = a.send([acquire(2, 'first')]);
    await rig.run(withinMs);
    expect([errorsOf(a), a.counters.commitsAbandoned(0)]).toEqual([[fault.message], 1]);
    expect(a.responses.get(id)?.status).toBe(status);
    expect((await a.ask(acquire(1, 'second'))).status).toBe(409);
    expect((await a.ask(acquire(2, 'second'))).status).toBe(201);
  });

  it.each(['acquire', 'get'] as const)(
    'frees the slots of a process that is denied access (%s)',
    async (kind) => {
      const { rig, workers } = await WorkerRig.resolved('a', 'b');
      const [a, b] = workers;
      const denied = new ShardError('rejected', 'permission denied', { reason: 'not_allowed' });
      for (const call of ['commit', 'confirm', 'txn'] as const)
        vi.spyOn(a.connection, call).mockRejectedValue(denied);
      a.send([{ ...acquire([...a.served][0], 'first'), kind }]);
      await rig.run(LATER_MS + LIMITS.leaseTtlMs);
      expect([b.served.size, errorsOf(a)]).toEqual([allSlots().length, [denied.message]]);
    },
  );

  it.each(['down', 'full'] as const)('keeps its term while the store is %s', async (state) => {
    const { rig, a } = await alone();
    const { term } = a;
    rig.store[state] = true;
    a.send([acquire(1, 'first')]);
    await rig.run(3 * LATER_MS);
    rig.store[state] = false;
    await rig.run(LATER_MS);
    expect([a.term, a.counters.commitsAbandoned(0)]).toEqual([term, 0]);
  });
});

it('attempts to take slots that keep failing are reported with their cause', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [a, b] = workers;
  const txn = vi
    .spyOn(b.connection, 'txn')
    .mockRejectedValue(new ShardError('rejected', 'too many operations'));
  a.killWithLease();
  await rig.run(LIMITS.taskFailingMs + 1_000);
  expect(b.counters.failingTasks(0)).toContain('takeover');
  expect(b.said('log').find(({ fields }) => fields.task === 'takeover')?.fields.error).toBe(
    'too many operations',
  );
  txn.mockRestore();
  await rig.run(SOON_MS);
  expect(b.counters.failingTasks(0)).not.toContain('takeover');
});

it('a term that ends during a commit says at once that its outcome is unknown', async () => {
  const { rig, a } = await alone();
  holdUp(a);
  const codes: string[] = [];
  a.onResponse(a.send([acquire(1, 'holder')])[0], ({ code }) => codes.push(code));
  await rig.run(50);
  expect(codes).toEqual([]);
  a.worker.shards[0].loseTerm();
  await rig.run(50);
  expect(codes).toEqual(['outcome_unknown']);
});
