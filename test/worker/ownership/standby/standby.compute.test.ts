/** A successor keeps copies of another process's slots, and serves them only if they are provably complete. */
import { describe, expect, it, vi } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { CHECKPOINT_PREFIX, journalKey, journalPrefix } from '../../../../src/storage/slots/records.ts';
import { ShardError } from '../../../../src/storage/store.ts';
import { checkTakeovers } from '../../../sim/features/takeover-check.ts';
import { acquire, REQUEST_TIMEOUT_MS, type RigWorker, setLimits, SLOTS, WorkerRig } from '../../rig.ts';

/** Long enough for a standby to miss a slot twice, load it, and publish that. */
const COPIED_MS = 4_000;
const EAGER_CHECKPOINTS = { journalBytesMax: 0, journalTrimBytes: 0 };

const lock = (slot: number, n: number, ttlMs = 600_000) =>
  acquire(slot, `token-${slot}-${n}`.padEnd(22, '-'), { name: `lock ${slot}/${n}`, ttlMs });

async function release(worker: RigWorker, slot: number, n: number): Promise<void> {
  const { name, token } = lock(slot, n);
  expect((await worker.ask({ kind: 'release', slot, name, token: token! })).status).toBe(204);
}

/** An owner with lock 0 in each of its slots, and a current standby. */
async function pair() {
  const rig = await WorkerRig.begin();
  const memory = { usedShare: vi.fn(() => 0), free: vi.fn() };
  const owner = rig.start('a');
  const standby = rig.start('b', { hasTrail: true, standbyMemory: memory });
  const differences: string[] = [];
  checkTakeovers(
    standby.worker,
    () => rig.now,
    (text) => differences.push(text),
  );
  await rig.run(LIMITS.rebalanceDelayMs + COPIED_MS);
  const slots = [...owner.served];
  for (const slot of slots) await owner.ask(lock(slot, 0));
  await rig.run(COPIED_MS);
  expect(standby.counters.standby(0)).toEqual({ slots: slots.length, lagMs: 0 });
  const { term } = owner;
  let fillers = 1_000;

  /** Returns how many slots were served from copies. */
  const failOver = async (): Promise<unknown> => {
    owner.killWithLease();
    expect(await rig.until(() => standby.served.size === SLOTS, 5_000)).toBe(true);
    expect(differences).toEqual([]);
    const { fields } = standby.said('log').findLast(({ message }) => message === 'slots taken over')!;
    return fields.fromStandby ?? 0;
  };
  /** Commits in the last slot until the entries so far are in checkpoints, and deleted. */
  const trim = async (): Promise<void> => {
    setLimits(EAGER_CHECKPOINTS);
    const key = journalKey(term, rig.terms().get(term)!.seq);
    while (rig.store.get(key) !== undefined) {
      await owner.ask(lock(slots.at(-1)!, ++fillers));
      await release(owner, slots.at(-1)!, fillers);
    }
  };
  /** The standby's reads of the journal hang or fail until the owner is dead. */
  const blockReads = (how: () => Promise<never> = () => new Promise(() => {})) => {
    const range = standby.connection.range.bind(standby.connection);
    return vi
      .spyOn(standby.connection, 'range')
      .mockImplementation((from, ...rest) =>
        from.startsWith(journalPrefix(term)) && !owner.isDead ? how() : range(from, ...rest),
      );
  };
  const warnings = () =>
    standby
      .said('log')
      .filter(({ level }) => level === 'warn')
      .map(({ message }) => message);
  return { rig, owner, standby, memory, slots, term, failOver, trim, blockReads, warnings };
}

const unavailable = () => Promise.reject(new ShardError('rejected', 'not now'));

describe('a takeover', () => {
  it('serves the copies without reading a checkpoint', async () => {
    const { rig, standby, slots, failOver, trim } = await pair();
    await trim();
    await rig.run(COPIED_MS);
    const txn = vi.spyOn(standby.connection, 'txn');
    expect(await failOver()).toBe(slots.length);
    const keys = txn.mock.calls.flatMap(([{ orElseGet = [] }]) => orElseGet);
    expect(keys.filter((key) => key.startsWith(CHECKPOINT_PREFIX))).toEqual([]);
    for (const slot of slots) expect((await standby.ask(lock(slot, 0))).status).toBe(200);
    rig.check();
  });

  it('reads the final entries, without waiting for an earlier read', async () => {
    const { rig, owner, standby, slots, failOver, blockReads } = await pair();
    blockReads();
    await owner.ask(lock(slots[0], 1));
    await rig.run(COPIED_MS);
    expect(await failOver()).toBe(slots.length);
    expect((await standby.ask(lock(slots[0], 1))).status).toBe(200);
    rig.check();
  });

  it('loads the slots whose effects were trimmed before the standby read them', async () => {
    const { rig, owner, standby, slots, failOver, trim, blockReads } = await pair();
    blockReads();
    const [withoutGap, withGap] = slots;
    for (const slot of [withoutGap, withGap]) await owner.ask(lock(slot, 1));
    await trim();
    await owner.ask(lock(withGap, 2));
    expect(await failOver()).toBeGreaterThanOrEqual(slots.length - 3);
    for (const slot of [withoutGap, withGap]) expect((await standby.ask(lock(slot, 1))).status).toBe(200);
    rig.check();
  });

  it('loads a slot that changed while it was with a third process', async () => {
    const { rig, owner, standby, slots, failOver, blockReads } = await pair();
    blockReads();
    await owner.ask(lock(slots[0], 1));
    await rig.run(COPIED_MS);
    const third = rig.start('c');
    await rig.run(LIMITS.rebalanceDelayMs + COPIED_MS);
    const lent = slots.filter((slot) => third.served.has(slot));
    for (const slot of lent) await third.ask(lock(slot, 2));
    third.killWithLease();
    await rig.run(LIMITS.rebalanceDelayMs + COPIED_MS);
    expect(lent.some((slot) => owner.served.has(slot))).toBe(true);
    expect(await failOver()).toBeGreaterThan(0);
    for (const slot of lent) expect((await standby.ask(lock(slot, 2))).status).toBe(200);
    rig.check();
  });

  it('uses no copy that is ahead of the shard', async () => {
    const { rig, term, failOver, warnings } = await pair();
    const last = journalKey(term, rig.terms().get(term)!.seq);
    rig.store.txn({ compares: [], changes: [{ delete: last }] }, 'restore');
    expect(await failOver()).toBe(0);
    expect(warnings().join()).toContain('standby copies were dropped');
  });
});

describe('a copy', () => {
  it('keeps a claim whose renewals it cannot see, and does not count it', async () => {
    const { rig, owner, standby, slots, failOver } = await pair();
    const { slot, name, token } = lock(slots[0], 1);
    await owner.ask(lock(slot, 1, 2_000));
    for (let i = 0; i < 20; i++) {
      await rig.run(1_000);
      await owner.ask({ kind: 'renew', slot, name, token: token! });
    }
    expect(standby.counters.held(0)).toBe(0);
    expect(await failOver()).toBe(slots.length);
    await rig.run(1_900);
    expect((await standby.ask({ ...lock(slot, 2), name })).status).toBe(409);
    await rig.run(200);
    expect((await standby.ask({ ...lock(slot, 2), name })).status).toBe(201);
  });

  it('remembers recently ended tokens, and forgets old ones', async () => {
    const { rig, owner, standby, slots, failOver } = await pair();
    await release(owner, slots[0], 0);
    await rig.run(3 * REQUEST_TIMEOUT_MS);
    await release(owner, slots[1], 0);
    await rig.run(COPIED_MS);
    await failOver();
    expect((await standby.ask(lock(slots[0], 0))).status).toBe(201);
    expect((await standby.ask(lock(slots[1], 0))).status).toBeGreaterThan(400);
  });
});

describe('a standby', () => {
  it('reads nothing of an idle owner', async () => {
    const { rig, standby, term } = await pair();
    setLimits({ sweepEveryMs: Infinity });
    const calls = [vi.spyOn(standby.connection, 'range'), vi.spyOn(standby.connection, 'txn')];
    await rig.run(10_000);
    expect(JSON.stringify(calls.map(({ mock }) => mock.calls))).not.toMatch(new RegExp(`${term}|standby`));
  });

  it('reports its lag and the cause while it cannot read, and then repairs its copies', async () => {
    const { rig, owner, standby, slots, failOver, trim, blockReads } = await pair();
    const blocked = blockReads(unavailable);
    await owner.ask(lock(slots[0], 1));
    await trim();
    await rig.run(LIMITS.taskFailingMs + COPIED_MS);
    expect(standby.counters.standby(0).lagMs).toBeGreaterThan(LIMITS.taskFailingMs);
    expect(standby.counters.failingTasks(0)).toContain('standby');
    blocked.mockRestore();
    await rig.run(COPIED_MS);
    expect(standby.counters.standby(0).lagMs).toBe(0);
    expect(standby.counters.failingTasks(0)).not.toContain('standby');
    expect(await failOver()).toBe(slots.length);
  });

  it('loads no copies while the slots of a dead process are being taken over', async () => {
    const { rig, standby, memory } = await pair();
    const third = rig.start('c');
    memory.usedShare.mockReturnValue(1);
    setLimits({ standbyRestMs: 0, standbyQuietMs: 2 * COPIED_MS });
    await rig.run(LIMITS.rebalanceDelayMs + COPIED_MS);
    third.killWithLease();
    await rig.run(LIMITS.termPollAloneMs);
    memory.usedShare.mockReturnValue(0);
    await rig.run(COPIED_MS);
    expect(standby.counters.standby(0).slots).toBe(0);
    await rig.run(2 * COPIED_MS);
    expect(standby.counters.standby(0).slots).toBe(SLOTS - standby.served.size);
  });

  it('reports that it cannot measure its memory, and still serves and takes over', async () => {
    const { rig, standby, memory, slots, failOver, warnings } = await pair();
    memory.usedShare.mockImplementation(() => {
      throw new Error('EMFILE');
    });
    await rig.run(LIMITS.taskFailingMs + COPIED_MS);
    expect(warnings().at(-1)).toContain('standby keeps failing');
    expect(standby.counters.failingTasks(0)).toEqual(['standby']);
    expect(await failOver()).toBe(slots.length);
  });

  it('frees its copies when memory is short, and loads them only when there is enough again', async () => {
    setLimits({ standbyRestMs: 1_000 });
    const { rig, standby, memory, slots, failOver, warnings } = await pair();
    const copiesAt = async (share: number): Promise<number> => {
      memory.usedShare.mockReturnValue(share);
      await rig.run(COPIED_MS);
      return standby.counters.standby(0).slots;
    };
    expect(await copiesAt(LIMITS.standbyLoadMemoryShare)).toBe(slots.length);
    expect(await copiesAt(LIMITS.standbyDropMemoryShare)).toBe(0);
    expect(memory.free).toHaveBeenCalledOnce();
    expect(await copiesAt(LIMITS.standbyLoadMemoryShare)).toBe(0);
    expect(warnings().filter((message) => message.includes('--standby off'))).toHaveLength(1);
    expect(await copiesAt(0.1)).toBe(slots.length);
    expect(await failOver()).toBe(slots.length);
  });
});
