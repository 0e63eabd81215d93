/** Owners that must give up their slots, because their process is stopping or others can't reach it. */
import { describe, expect, it } from 'vitest';
import { LIMITS, ttlPadMs } from '../../../../src/platform/limits.ts';
import { holdUp } from '../../attached-clients-rig.ts';
import {
  acquire,
  allSlots,
  WorkerRig,
  REQUEST_TIMEOUT_MS,
  type RigWorker,
  setLimits,
  SLOTS,
  SOON_MS,
} from '../../rig.ts';

/** Resolves with the time that it took. */
async function leave(rig: WorkerRig, worker: RigWorker): Promise<number> {
  const began = rig.now;
  let left = false;
  void worker.worker.leave().then(() => (left = true));
  expect(await rig.until(() => left, 2 * REQUEST_TIMEOUT_MS)).toBe(true);
  return rig.now - began;
}

/** Returns the fields of each warning about an unfinished handover. */
function timeoutWarnings(rig: WorkerRig): unknown[] {
  return rig.heard.flatMap((heard) =>
    heard.kind === 'log' && heard.message.startsWith('the handover timed out') ? [heard.fields] : [],
  );
}

/**
 * Acquires and releases one lock again and again, one op at a time. It sends each op
 * to the last known owner of its slot. When an op comes back, it looks for the owner
 * again.
 */
class Client {
  readonly tokens: number[] = [];
  bounces = 0;
  private readonly slot: number;
  private readonly workers: readonly RigWorker[];
  private open: { worker: RigWorker; id: number } | undefined;
  private known: { worker: RigWorker; seen: number } | undefined;
  private turn = 0;

  constructor(slot: number, workers: readonly RigWorker[]) {
    this.slot = slot;
    this.workers = workers;
  }

  step(): void {
    if (this.open !== undefined) {
      const { worker, id } = this.open;
      const said = worker.responses.get(id);
      if (said !== undefined) this.responded(said.status, said.fencingToken);
      else if (worker.bounced.includes(id)) this.cameBack();
      else return;
      this.open = undefined;
    }
    const found = this.workers.find(({ served }) => served.has(this.slot));
    if (this.known === undefined && found !== undefined) this.known = { worker: found, seen: found.seen };
    if (this.known === undefined) return;
    const { worker, seen } = this.known;
    const op = acquire(this.slot, `uuid:${this.turn >> 1}`);
    const [id] = worker.send([this.turn % 2 === 0 ? op : { ...op, kind: 'release' }], seen);
    this.open = { worker, id };
  }

  private cameBack(): void {
    this.bounces++;
    this.known = undefined;
  }

  private responded(status: number, fencingToken: number): void {
    expect(status).toBe(this.turn % 2 === 0 ? 201 : 204);
    if (this.turn % 2 === 0) this.tokens.push(fencingToken);
    this.turn++;
  }
}

describe('a worker that leaves', () => {
  it('reports completion only after other workers serve all its slots', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b', 'c');
    const [a, b, c] = workers;
    const aTerm = a.term;
    const took = await leave(rig, a);
    expect(took).toBeLessThan(SOON_MS);
    expect(a.served.size).toBe(0);
    expect(timeoutWarnings(rig)).toEqual([]);
    for (const slot of allSlots()) expect([b.term, c.term]).toContain(rig.record(slot).owner);
    expect(rig.terms().get(aTerm)).toMatchObject({ state: 'leaving' });
    await rig.run(20);
    expect(b.served.size + c.served.size).toBe(SLOTS);
    expect(Math.min(b.served.size, c.served.size)).toBeGreaterThan(SLOTS / 4);
    // It gets no slots back, not even those of a dead process.
    await rig.run(2 * LIMITS.rebalanceDelayMs);
    c.killWithLease();
    await rig.run(SOON_MS);
    expect([a.served.size, b.served.size]).toEqual([0, SLOTS]);
    rig.check();
  });

  it('gives many slots away at a time', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    setLimits({ handoversOpenMax: 1 });
    const [a] = workers;
    const slots = a.served.size;
    const took = await leave(rig, a);
    // One slot at a time would be slower: each needs a commit, a transaction to take it and the time between them.
    expect(took).toBeLessThan(slots);
    rig.check();
  });

  it('keeps all slots and is not delayed if it is alone', async () => {
    const rig = await WorkerRig.begin();
    const a = rig.start('a');
    await rig.run(1_000);
    const took = await leave(rig, a);
    expect(took).toBeLessThan(LIMITS.termPollMs);
    expect(rig.owned(a.term)).toEqual(allSlots());
    expect(timeoutWarnings(rig)).toEqual([]);
    expect(await a.ask(acquire(3, 'uuid:1'))).toMatchObject({ status: 201 });
    rig.check();
  });

  it('hands its slots to a process that started after its last read of the terms', async () => {
    const rig = await WorkerRig.begin();
    const a = rig.start('a');
    await rig.run(2.25 * LIMITS.termPollAloneMs);
    const b = rig.start('b');
    await rig.run(LIMITS.termPollMs);
    await leave(rig, a);
    expect(rig.owned(b.term)).toEqual(allSlots());
    rig.check();
  });

  it('keeps all slots if the other workers are leaving too', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    await leave(rig, a);
    expect(b.served.size).toBe(SLOTS);
    expect(await leave(rig, b)).toBeLessThan(SOON_MS);
    expect(b.served.size).toBe(SLOTS);
    rig.check();
  });

  it('waits no longer than the request timeout for a worker that does not take its slots', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    rig.scheduler.pause(b.domain);
    const took = await leave(rig, a);
    expect(took).toBeGreaterThan(REQUEST_TIMEOUT_MS - 50);
    expect(took).toBeLessThan(REQUEST_TIMEOUT_MS + 50);
    rig.scheduler.resume(b.domain);
    expect(await rig.until(() => b.served.size === SLOTS, SOON_MS)).toBe(true);
    rig.check();
  });

  it('warns of the slots that it still has when the time is up', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    setLimits({ handoversStoppingMax: 1 });
    const [a, b] = workers;
    const slots = a.served.size - 1;
    rig.scheduler.pause(b.domain);
    await leave(rig, a);
    await rig.run(SOON_MS);
    expect(timeoutWarnings(rig)).toMatchObject([{ slots }]);
  });

  it('freezes only as many bytes as the receiver can load, and keeps the remaining TTLs', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    const slots = [...a.served];
    a.send(slots.map((slot) => acquire(slot, 'uuid:1', { metadata: `{"m":"${'x'.repeat(1_000)}"}` })));
    await rig.run(10_000);
    setLimits({ handoverBytesMax: 3_000 });
    rig.scheduler.pause(b.domain);
    void a.worker.leave();
    await rig.run(SOON_MS);
    expect(a.served.size).toBe(slots.length - 3);
    rig.scheduler.resume(b.domain);
    expect(await rig.until(() => b.served.size === SLOTS, SOON_MS)).toBe(true);
    for (const slot of slots) expect((await b.ask(acquire(slot, 'uuid:2'))).expiresInMs).toBeLessThan(20_100);
    rig.check();
  });

  it('leaves the remaining slots to its standby when the time is up', async () => {
    const rig = await WorkerRig.begin();
    const a = rig.start('a');
    const b = rig.start('b', { hasTrail: true, standbyMemory: { usedShare: () => 0, free() {} } });
    await rig.run(3 * LIMITS.rebalanceDelayMs);
    setLimits({ handoversStoppingMax: 1 });
    const slots = a.served.size - 1;
    rig.scheduler.pause(b.domain);
    await leave(rig, a);
    rig.scheduler.resume(b.domain);
    await rig.run(SOON_MS);
    expect(a.served.size).toBe(slots);
    void a.worker.stop();
    expect(await rig.until(() => b.served.size === SLOTS, SOON_MS)).toBe(true);
    expect(b.said('log').at(-1)!.fields).toMatchObject({ fromStandby: slots });
    rig.check();
  });

  it('postpones the rebalancing of the others until it has stopped', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    await leave(rig, workers[0]);
    const c = rig.start('c');
    await rig.run(2 * LIMITS.rebalanceDelayMs);
    expect(c.served.size).toBe(0);
    void workers[0].worker.stop();
    await rig.run(2 * LIMITS.rebalanceDelayMs);
    expect(c.served.size).toBeGreaterThan(0);
    rig.check();
  });

  it('stops afterwards without a loss, and the others never notice', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    await leave(rig, a);
    const { length } = b.announcements;
    let stopped = false;
    void a.worker.stop().then(() => (stopped = true));
    expect(await rig.until(() => stopped, 500)).toBe(true);
    await rig.run(2 * LIMITS.rebalanceDelayMs);
    expect(b.announcements).toHaveLength(length);
    expect(rig.terms().size).toBe(1);
    rig.check();
  });
});

describe('a slow handover', () => {
  const STANDBY = { hasTrail: true, standbyMemory: { usedShare: () => 0, free() {} } };

  /** The receiver runs only now and then. Resolves with the result of `leave`, and its duration. */
  async function leaveSlowly(rig: WorkerRig, [a, b]: readonly RigWorker[], limitMs = Infinity) {
    setLimits({ handoversStoppingMax: 1 });
    const began = rig.now;
    const results: { isInTime: boolean; tookMs: number }[] = [];
    void a.worker
      .leave(a.worker.host.clock.now() + limitMs)
      .then((isInTime) => results.push({ isInTime, tookMs: rig.now - began }));
    while (results.length === 0) {
      rig.scheduler.pause(b.domain);
      await rig.run(REQUEST_TIMEOUT_MS / 4);
      const { size } = b.served;
      rig.scheduler.resume(b.domain);
      await rig.until(() => b.served.size > size, SOON_MS);
    }
    return results[0];
  }

  it('goes on for as long as it makes progress, and logs that', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const { isInTime, tookMs } = await leaveSlowly(rig, workers);
    expect(tookMs).toBeGreaterThan(2 * REQUEST_TIMEOUT_MS);
    expect([isInTime, workers[1].served.size, timeoutWarnings(rig)]).toEqual([true, SLOTS, []]);
    expect(workers[0].said('log').map(({ message }) => message)).toContain('handing slots over');
    rig.check();
  });

  it('ends at the deadline of the stop', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const { isInTime, tookMs } = await leaveSlowly(rig, workers, 1.5 * REQUEST_TIMEOUT_MS);
    expect([isInTime, tookMs]).toEqual([false, expect.closeTo(1.5 * REQUEST_TIMEOUT_MS, -2)]);
    expect(timeoutWarnings(rig)).toMatchObject([{ cause: '--stop-timeout is too short' }]);
  });

  it('ends after the request timeout if nobody can reach the remaining slots', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    workers[0].worker.announceStop();
    workers[0].worker.setReachable(false);
    expect(await leaveSlowly(rig, workers)).toEqual({
      isInTime: false,
      tookMs: expect.closeTo(REQUEST_TIMEOUT_MS, -2),
    });
  });

  it('begins with the slots of which the standby has no copy', async () => {
    const rig = await WorkerRig.begin();
    const [a, b, c] = ['a', 'b', 'c'].map((name) => rig.start(name, STANDBY));
    await rig.run(3 * LIMITS.rebalanceDelayMs);
    const copiesAt = ({ worker }: RigWorker, slot: number) =>
      worker.shards[0].ownership.taker.copies.standby!.hasCopy(slot);
    const [standby, third] = copiesAt(b, [...a.served][0]) ? [b, c] : [c, b];
    // No copies are loaded while a process is stopping.
    await leave(rig, third);
    a.worker.announceStop();
    await rig.run(LIMITS.balancerCheckMs);
    const copied = [...a.served].filter((slot) => copiesAt(standby, slot));
    expect(copied.length).toBeLessThan(a.served.size);
    setLimits({ handoversStoppingMax: 1 });
    a.worker.shards[0].ownership.planner.reset();
    await rig.run(SOON_MS);
    void a.worker.leave();
    expect(await rig.until(() => a.served.size <= copied.length, SOON_MS)).toBe(true);
    expect(a.served.size).toBeGreaterThan(0);
    expect([...a.served].filter((slot) => !copied.includes(slot))).toEqual([]);
  });
});

describe('a worker that other processes cannot reach', () => {
  it('hands its slots over immediately, and gets its share back once it is reachable again', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    const before = [...a.served].sort();
    a.worker.setReachable(false);
    await rig.run(SOON_MS);
    expect([a.served.size, b.served.size]).toEqual([0, SLOTS]);
    expect(rig.terms().get(a.term)).toMatchObject({ state: 'isolated' });
    await rig.run(2 * LIMITS.rebalanceDelayMs);
    expect(a.served.size).toBe(0);
    a.worker.setReachable(true);
    await rig.run(LIMITS.rebalanceDelayMs - 100);
    expect(a.served.size).toBe(0);
    await rig.run(100 + LIMITS.termPollMs + SOON_MS);
    expect([...a.served].sort()).toEqual(before);
    rig.check();
  });

  it('keeps its slots if no other worker is reachable either', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    for (const { worker } of workers) worker.setReachable(false);
    await rig.run(3 * LIMITS.rebalanceDelayMs);
    // One worker may learn too late that the other can't be reached either, and hand
    // over its first slots. But every slot stays served.
    expect(workers[0].served.size + workers[1].served.size).toBe(SLOTS);
    const { length } = rig.heard.filter(({ kind }) => kind === 'owned' || kind === 'lost');
    await rig.run(3 * LIMITS.rebalanceDelayMs);
    expect(rig.heard.filter(({ kind }) => kind === 'owned' || kind === 'lost')).toHaveLength(length);
    rig.check();
  });
});

describe('slots that move back and forth between two terms', () => {
  it('keep their claims for about their remaining time, and continue the numbering', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    const [slot] = a.served;
    const kept = { ...acquire(slot, 'uuid:kept'), name: 'kept' };
    const granted = await a.ask(kept);
    // The second claim is in a slot where nothing else happens, so a handover of
    // that slot has no effects to write.
    const [quietSlot] = [...a.served].slice(5);
    const quiet = acquire(quietSlot, 'uuid:quiet');
    await a.ask(quiet);
    const promisedUntil = granted.at + granted.expiresInMs;
    const clients = [new Client(slot, workers), new Client([...b.served][0], workers)];
    const hops = 8;
    for (let hop = 0; hop < hops; hop++) {
      const [from, to] = hop % 2 === 0 ? [a, b] : [b, a];
      to.worker.setReachable(true);
      from.worker.setReachable(false);
      const end = rig.now + 600;
      await rig.until(() => {
        for (const client of clients) client.step();
        return rig.now >= end;
      }, 700);
      expect([from.served.size, to.served.size]).toEqual([0, SLOTS]);
    }
    for (const { tokens } of clients) {
      expect(tokens.length).toBeGreaterThan(500);
      expect(tokens.every((token, i) => i === 0 || token > tokens[i - 1])).toBe(true);
    }
    expect(clients[0].bounces).toBeGreaterThanOrEqual(hops);
    const holder = hops % 2 === 0 ? a : b;
    const others = [kept, quiet].map((op) => ({ ...op, token: 'uuid:other' }));
    await rig.run(promisedUntil - rig.now - 10);
    for (const other of others) expect(await holder.ask(other)).toMatchObject({ code: 'lock_held' });
    await rig.run(ttlPadMs(30_000) + 2 * LIMITS.workerTickMs + hops * 40);
    for (const other of others) expect(await holder.ask(other)).toMatchObject({ status: 201 });
    rig.check();
  });

  it('write no checkpoint if nothing has changed', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    for (let hop = 0; hop < 4; hop++) {
      const [from, to] = hop % 2 === 0 ? [a, b] : [b, a];
      to.worker.setReachable(true);
      from.worker.setReachable(false);
      await rig.run(SOON_MS + LIMITS.termPollMs);
      expect(to.served.size).toBe(SLOTS);
    }
    const written = rig.store.log.flatMap(({ changes }) => changes.map(({ key }) => key));
    expect(written.filter((key) => key.includes('/checkpoint/'))).toEqual([]);
    for (const slot of allSlots()) expect(rig.record(slot)).toMatchObject({ checkpoint: null, next: null });
    rig.check();
  });
});

it('a slot is handed over only after all audit records of its old owner are written', async () => {
  setLimits({ trailEntryBytesMax: 200 });
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [a] = workers;
  const [slot] = a.served;
  const go = holdUp(a);
  a.send([acquire(slot, 'uuid:first')]);
  a.send(Array.from({ length: 50 }, (_, i) => acquire(slot, `uuid:${i}`, { name: `lock ${i}/` })));
  a.worker.setReachable(false);
  await rig.run(SOON_MS);
  const before = rig.store.log.length;
  go();
  await rig.run(SOON_MS);
  const writes = rig.store.log.slice(before).filter(({ by }) => by === 'a');
  const has = (kind: string) => writes.map(({ changes }) => changes.some(({ key }) => key.includes(kind)));
  expect(has('/trail/').lastIndexOf(true)).toBeGreaterThan(1);
  expect(has('/slot/').indexOf(true)).toBeGreaterThanOrEqual(has('/trail/').lastIndexOf(true));
  rig.checkRun();
});
