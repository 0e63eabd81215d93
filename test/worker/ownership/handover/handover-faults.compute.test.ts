/** Handovers that fail halfway: a process dies, a reply is lost, or the state is large. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { LIMITS, ttlPadMs } from '../../../../src/platform/limits.ts';
import type { SlotRecord } from '../../../../src/storage/slots/records.ts';
import { ShardError } from '../../../../src/storage/store.ts';
import { Successors } from '../../../../src/storage/slots/placement/successors.ts';
import {
  acquire,
  allSlots,
  WorkerRig,
  plannedWorker,
  type RigWorker,
  SLOTS,
  setLimits,
  type SlotOp,
  SOON_MS,
  FIRST_TOKEN,
  stopWallClocks,
} from '../../rig.ts';

beforeEach(() => stopWallClocks());

const GIVEN = (record: SlotRecord): boolean => record.next !== null;

/** Starts workers that each serve their share. Every slot has a claim that was granted `ageMs` ago. */
async function held(
  ageMs: number,
  ...processes: readonly string[]
): Promise<{ rig: WorkerRig; workers: RigWorker[]; grantedAt: number }> {
  const { rig, workers } = await WorkerRig.resolved(...processes);
  const grantedAt = rig.now;
  for (const worker of workers) {
    const ids = worker.send([...worker.served].map((slot) => acquire(slot, 'uuid:first')));
    await rig.run(50);
    for (const id of ids) expect(worker.responses.get(id)).toMatchObject({ status: 201 });
  }
  await rig.run(grantedAt + ageMs - rig.now);
  return { rig, workers, grantedAt };
}

/** How long the holder's claim still lasts, according to the rejection that another client gets. */
async function leftMs(worker: RigWorker, slot: number): Promise<number> {
  const said = await worker.ask(acquire(slot, 'uuid:other'));
  expect(said).toMatchObject({ code: 'lock_held', fencingToken: FIRST_TOKEN });
  return said.expiresInMs;
}

async function serves(
  rig: WorkerRig,
  worker: RigWorker,
  slots: readonly number[],
  ms: number,
): Promise<void> {
  expect(await rig.until(() => slots.every((slot) => worker.served.has(slot)), ms)).toBe(true);
}

describe('a handover to a term that dies', () => {
  it('before it took the slot goes to its successor, with full TTLs', async () => {
    const { rig, workers } = await held(20_000, 'a', 'b', 'c');
    const [a, b, c] = workers;
    rig.scheduler.pause(b.domain);
    a.worker.setReachable(false);
    await rig.run(SOON_MS);
    const dead = b.term;
    const given = allSlots().filter((slot) => rig.record(slot).next === dead);
    expect(given.length).toBeGreaterThan(5);
    for (const slot of given) {
      expect(rig.record(slot)).toMatchObject({ owner: null, segments: [] });
      expect(workers.some(({ served }) => served.has(slot) && served !== b.served)).toBe(false);
    }
    b.killWithLease();
    const began = rig.now;
    // Only serving terms can be successors. The old owner is isolated, so only one is left.
    await serves(rig, c, given, LIMITS.termPollMs + SOON_MS);
    expect(c.term).toBe(new Successors(rig.terms()).successorOf(dead));
    expect(rig.now - began).toBeLessThan(LIMITS.termPollMs + SOON_MS);
    for (const slot of given) expect(await leftMs(c, slot)).toBeGreaterThan(29_000);
    rig.check();
  });

  it('returns to the old owner if that is the successor', async () => {
    const { rig, workers } = await held(10_000, 'a', 'b');
    const [a, b] = workers;
    rig.scheduler.pause(b.domain);
    a.worker.setReachable(false);
    await rig.run(SOON_MS);
    const given = allSlots().filter((slot) => rig.record(slot).next === b.term);
    expect(given.length).toBeGreaterThan(5);
    b.killWithLease();
    await serves(rig, a, allSlots(), 2 * LIMITS.termPollMs + SOON_MS);
    for (const slot of given) expect(await leftMs(a, slot)).toBeGreaterThan(29_000);
    expect(await a.ask(acquire(given[0], 'uuid:first'))).toMatchObject({
      status: 200,
      fencingToken: FIRST_TOKEN,
    });
    rig.check();
  });

  it('just after it took the slot goes to its successor, with full TTLs', async () => {
    const { rig, workers } = await held(20_000, 'a', 'b', 'c');
    const [a, b, c] = workers;
    const bTerm = b.term;
    const slot = [...a.served].find((one) => plannedWorker(one, [b, c]) === b)!;
    rig.atRecord(
      slot,
      (record) => record.owner === bTerm,
      () => b.kill(),
    );
    a.worker.setReachable(false);
    await serves(rig, c, [slot], 2 * LIMITS.leaseTtlMs);
    expect(b.served.has(slot)).toBe(false);
    expect(await leftMs(c, slot)).toBeGreaterThan(29_000);
    rig.check();
  });
});

describe('an old owner that dies', () => {
  it('after its entry is written has handed the slot over, and the remaining times stay valid', async () => {
    const { rig, workers, grantedAt } = await held(20_000, 'a', 'b');
    const [a, b] = workers;
    const [slot] = a.served;
    rig.atRecord(slot, GIVEN, () => a.kill());
    a.worker.setReachable(false);
    await serves(rig, b, [slot], SOON_MS);
    const until = rig.now + (await leftMs(b, slot));
    expect(Math.abs(until - (grantedAt + 30_000))).toBeLessThan(150);
    rig.check();
  });

  it('before its entry arrives leaves the slot to its successor, with full TTLs', async () => {
    const { rig, workers } = await held(20_000, 'a', 'b');
    const [a, b] = workers;
    const slots = [...a.served];
    // The first commit writes the term's new state. The next ones would hand slots over.
    const commits = vi.spyOn(a.connection, 'commit');
    commits.mockImplementation(async () => {
      await new Promise(() => undefined);
      throw new Error('never');
    });
    a.worker.setReachable(false);
    await rig.run(100);
    expect(commits).toHaveBeenCalled();
    expect(a.announcements.at(-1)!.kind).toBe('lost');
    a.killWithLease();
    await serves(rig, b, slots, LIMITS.termPollMs + SOON_MS);
    for (const slot of slots) expect(await leftMs(b, slot)).toBeGreaterThan(29_000);
    rig.check();
  });
});

describe('a lost reply', () => {
  it('to the handover entry is resolved: the entry counts, its responses are sent, and no slot is handed over twice', async () => {
    const { rig, workers, grantedAt } = await held(10_000, 'a', 'b');
    const [a, b] = workers;
    const [slot] = a.served;
    const term = a.term;
    // This op is decided while another round is being committed. So it leaves in the
    // same entry as the handover.
    const op: SlotOp = { ...acquire(slot, 'uuid:late'), name: 'other lock' };
    rig.atRecord(slot, GIVEN, () => (a.connection.deaf = true));
    a.worker.setReachable(false);
    const sent: number[] = [];
    while (a.served.has(slot)) {
      sent.push(...a.send([{ ...op, token: `uuid:${sent.length}`, name: `other ${sent.length}` }]));
      await rig.run(0.2);
    }
    await rig.run(200);
    expect(a.connection.deaf).toBe(true);
    // The new owner learned of the handover from its watch, and serves the slot
    // with the state in that entry.
    expect(b.served.has(slot)).toBe(true);
    const open = sent.filter((id) => !a.responses.has(id) && !a.bounced.includes(id));
    expect(open).not.toEqual([]);
    a.connection.deaf = false;
    await rig.run(LIMITS.commitTimeoutMs + LIMITS.callTimeoutMs + SOON_MS);
    for (const id of open) expect(a.responses.get(id)).toMatchObject({ status: 201 });
    for (const [i, id] of sent.entries()) {
      if (!a.responses.has(id)) continue;
      const again = await b.ask({ ...op, token: `uuid:${i}`, name: `other ${i}` });
      expect(again).toMatchObject({ fencingToken: a.responses.get(id)!.fencingToken });
    }
    expect(rig.now + (await leftMs(b, slot))).toBeLessThan(grantedAt + 30_000 + 150);
    expect(a.term).toBe(term);
    expect(b.served.size).toBe(SLOTS);
    expect(a.said('log').filter(({ message }) => message === 'term lost')).toEqual([]);
    rig.check();
  });

  it('to the handover entry may be resolved after the slot has returned and is due to leave again', async () => {
    setLimits({ rebalanceDelayMs: 20, termPollMs: 15, handoversOpenMax: SLOTS });
    const rig = await WorkerRig.begin();
    const a = rig.start('a');
    await rig.run(1_500);
    a.send(allSlots().map((slot) => acquire(slot, 'uuid:first')));
    await rig.run(50);
    const commit = a.connection.commit.bind(a.connection);
    let respond = (): void => undefined;
    const late = new Promise<void>((resolve) => (respond = resolve));
    const commits = vi.spyOn(a.connection, 'commit').mockImplementationOnce(async (entry) => {
      const result = await commit(entry);
      await late;
      return result;
    });
    const b = rig.start('b');
    expect(await rig.until(() => b.served.size > 0, 1_000)).toBe(true);
    const [slot] = b.served;
    b.worker.setReachable(false);
    expect(await rig.until(() => a.served.has(slot), 100)).toBe(true);
    b.worker.setReachable(true);
    const [early] = a.send([acquire(slot, 'uuid:second')]);
    // The worker has planned to hand the slot over again, but waits for the reply.
    await rig.run(100);
    expect([commits.mock.calls.length, a.responses.has(early), a.served.has(slot)]).toEqual([1, false, true]);
    respond();
    expect(await rig.until(() => b.served.has(slot) && a.responses.has(early), SOON_MS)).toBe(true);
    const said = a.responses.get(early)!;
    expect(said).toMatchObject({ code: 'lock_held', fencingToken: FIRST_TOKEN });
    expect(Math.abs(said.at + said.expiresInMs - (rig.now + (await leftMs(b, slot))))).toBeLessThan(100);
    rig.check();
  });

  it('to taking a slot is resolved from the record: the slot is served, with full TTLs', async () => {
    const { rig, workers } = await held(20_000, 'a', 'b');
    const [a, b] = workers;
    const slots = [...a.served];
    const txn = b.connection.txn.bind(b.connection);
    const lost = vi.spyOn(b.connection, 'txn').mockImplementationOnce(async (request) => {
      expect((await txn(request)).succeeded).toBe(true);
      throw new ShardError('unknown', 'the reply was lost');
    });
    a.worker.setReachable(false);
    await serves(rig, b, slots, LIMITS.termPollMs + SOON_MS);
    expect(lost.mock.calls.length).toBeGreaterThan(1);
    const taken = new Set(lost.mock.calls[0][0].compares.map(({ key }) => Number(key.slice(-5))));
    expect(taken.size).toBeGreaterThan(0);
    for (const slot of slots) {
      if (taken.has(slot)) expect(await leftMs(b, slot)).toBeGreaterThan(29_000);
      else expect(await leftMs(b, slot)).toBeLessThan(11_000);
    }
    rig.check();
  });
});

describe('a slot whose state takes several commits', () => {
  const CLAIMS = 2_000;

  function large(slot: number, i: number): SlotOp {
    return acquire(slot, `uuid:${i}`, { name: `claim ${i}`, metadata: `{"m":"${'x'.repeat(1_000)}"}` });
  }

  it('is handed over completely, stays frozen throughout, and is never half transferred', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    const [slot] = a.served;
    const grantedAt = rig.now;
    for (let i = 0; i < CLAIMS; i += 100) {
      a.send(Array.from({ length: 100 }, (_, at) => large(slot, i + at)));
      await rig.run(5);
    }
    await rig.run(15_000);
    const from = rig.store.log.length;
    const [loss] = await giveAway(rig, a, b, slot);
    const parts = rig.store.log
      .slice(from)
      .filter(({ changes }) =>
        changes.some(({ key }) => key.startsWith(`holdfast/checkpoint/${String(slot).padStart(5, '0')}/`)),
      );
    expect(parts.length).toBeGreaterThan(1);
    const record = rig.record(slot);
    expect(record.checkpoint!.chunks).toBeGreaterThan(5);
    expect(record.checkpoint!.bytes).toBeGreaterThan(CLAIMS * 1_000);
    // The loss was announced when the slot was frozen, before the first part was written.
    expect(loss).toBeLessThanOrEqual(parts[0].at);
    const last = rig.store.log.findIndex(({ changes }) =>
      changes.some(
        ({ key, value }) =>
          key.endsWith(`slot/${String(slot).padStart(5, '0')}`) &&
          value !== undefined &&
          JSON.parse(Buffer.from(value).toString()).next === b.term,
      ),
    );
    expect(rig.store.log[last]).toBe(parts[parts.length - 1]);
    for (const i of [0, 777, CLAIMS - 1]) {
      const said = await b.ask({ ...large(slot, i), token: 'uuid:other' });
      expect(said).toMatchObject({ code: 'lock_held' });
      expect(rig.now + said.expiresInMs).toBeLessThan(grantedAt + 30_000 + 500);
    }
    await rig.run(grantedAt + 30_000 + ttlPadMs(30_000) + 1_000 - rig.now);
    expect(await b.ask({ ...large(slot, 5), token: 'uuid:other' })).toMatchObject({
      status: 201,
      fencingToken: FIRST_TOKEN + 2 * CLAIMS,
    });
    rig.check();
  });

  /**
   * Hands all slots of `a` to `b`. Meanwhile, `a` sends back all ops for `slot`.
   * Returns when the loss was announced and when the slot was served again.
   */
  async function giveAway(
    rig: WorkerRig,
    a: RigWorker,
    b: RigWorker,
    slot: number,
  ): Promise<[number, number]> {
    a.worker.setReachable(false);
    expect(await rig.until(() => !a.served.has(slot), SOON_MS, 0.1)).toBe(true);
    const lost = rig.now;
    while (!b.served.has(slot)) {
      const [id] = a.send([large(slot, 1)]);
      expect(a.bounced).toContain(id);
      await rig.run(0.5);
      expect(rig.now - lost).toBeLessThan(1_000);
    }
    await rig.run(SOON_MS);
    return [lost, rig.now];
  }
});

describe('a dead term', () => {
  it('has one successor for all its slots, which then hands them over according to the plan', async () => {
    const { rig, workers } = await held(5_000, 'a', 'b', 'c', 'd');
    const d = workers[3];
    const alive = workers.slice(0, 3);
    const slots = [...d.served];
    const dead = d.term;
    const successor = alive.find(({ term }) => term === new Successors(rig.terms()).standbyOf(dead))!;
    const others = alive
      .filter((worker) => worker !== successor)
      .map(({ announcements }) => announcements.length);
    d.killWithLease();
    await serves(rig, successor, slots, LIMITS.termPollMs + SOON_MS);
    expect(successor.announcements.at(-1)!.slots.length).toBe(slots.length);
    await rig.run(LIMITS.rebalanceDelayMs - 2 * SOON_MS);
    expect(
      alive.filter((worker) => worker !== successor).map(({ announcements }) => announcements.length),
    ).toEqual(others);
    for (const slot of slots) expect(rig.record(slot).owner).toBe(successor.term);
    await rig.run(3 * SOON_MS + LIMITS.termPollMs);
    for (const slot of allSlots()) expect(rig.record(slot).owner).toBe(plannedWorker(slot, alive).term);
    // The next owner keeps the promises that the successor made when it took over.
    for (const slot of slots) {
      const owner = alive.find(({ served }) => served.has(slot))!;
      const left = await leftMs(owner, slot);
      expect(left).toBeLessThan(30_000 - LIMITS.rebalanceDelayMs + 1_000);
      expect(left).toBeGreaterThan(30_000 - LIMITS.rebalanceDelayMs - 2_000);
    }
    rig.check();
  });

  it('has the slots that requests are waiting for served first', async () => {
    const { rig, workers } = await held(1_000, 'a', 'b');
    const [a, b] = workers;
    const slots = [...b.served];
    const wanted = slots.slice(-3);
    a.worker.want(Uint16Array.from(wanted));
    const { length } = a.announcements;
    b.killWithLease();
    await serves(rig, a, slots, LIMITS.termPollMs + SOON_MS);
    const [first, second] = a.announcements.slice(length);
    expect([...first.slots].sort()).toEqual([...wanted].sort());
    expect(second.slots.length).toBe(slots.length - wanted.length);
    rig.check();
  });
});
