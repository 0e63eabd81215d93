/** The rules of admission, with the production limits. All rates are per ms of virtual time. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import { setLimits } from '../../worker/rig.ts';
import { type Caller, Model } from './model.ts';

const CAPACITY = 40;
const SMALL = 0.05;

function expectUndisturbed({ rejected, completed, slowestMs }: Caller, withinMs = 250): void {
  expect(rejected).toBe(0);
  expect(completed).toBeGreaterThan(0);
  expect(slowestMs).toBeLessThanOrEqual(withinMs);
}

function total(callers: Caller[], figure: 'completed' | 'rejected'): number {
  return callers.reduce((sum, caller) => sum + caller[figure], 0);
}

/** Has run at most of its capacity until it is no longer excused as cold. */
function warmModel(...capacities: number[]): Model {
  const model = new Model(...capacities);
  const load = model.call(0.9 * capacities[0], { owner: 0 });
  model.run(LIMITS.warmOps / load.perMs);
  load.perMs = 0;
  return model;
}

describe('under a flood', () => {
  it('a small caller is served from the first moment, and the owner stays busy with a short queue', () => {
    const model = warmModel(CAPACITY);
    const [small, flood] = [model.call(SMALL), model.call(3 * CAPACITY)];
    model.run(4_000);
    expectUndisturbed(small);
    model.run(20_000);
    expectUndisturbed(small, 60);
    expect(flood.completed).toBeGreaterThan(0.95 * CAPACITY * 20_000);
    expect(flood.slowestMs).toBeLessThan(150);
    flood.perMs = CAPACITY / 2;
    model.run(500);
    model.run(3_000);
    expectUndisturbed(flood, 5);
    expect(model.entries[0].gate.isContended).toBe(false);
  });

  it('the heaviest connection is rejected first', () => {
    const model = warmModel(CAPACITY);
    const [medium, flood] = [model.call(CAPACITY / 2), model.call(3 * CAPACITY)];
    model.run(3_000);
    model.run(2_000);
    expectUndisturbed(medium);
    expect(flood.completed).toBeGreaterThan(0.4 * CAPACITY * 2_000);
  });

  it('a principal gains nothing from many light connections', () => {
    const model = warmModel(CAPACITY);
    const modest = model.call(5, { principal: 'modest' });
    const flood = Array.from({ length: 120 }, () => model.call(1, { principal: 'greedy' }));
    model.run(4_000);
    expectUndisturbed(modest);
    for (const caller of flood) caller.perMs = 0;
    const rejected = total(flood, 'rejected');
    model.run(200);
    const { shedByPrincipal, shedCallers } = model.entries[0].gate.state;
    expect([...shedByPrincipal]).toEqual([['greedy', rejected + total(flood, 'rejected')]]);
    expect(shedCallers).toMatchObject([{ principal: 'greedy', address: '10.0.0.1' }]);
  });

  it('of new connections, each lighter than a small caller, that caller keeps its usual rate', () => {
    const model = warmModel(20);
    const small = model.call(SMALL);
    model.run(5_000);
    const flood = Array.from({ length: 2_000 }, () => model.call(0.03));
    model.run(8_000);
    expectUndisturbed(small);
    expect(total(flood, 'rejected')).toBeGreaterThan(0);
  });

  it.each(['renew', 'sessionRenew', 'release'] as const)('a heavy caller can still %s', (kind) => {
    const model = warmModel(CAPACITY);
    const holder = model.call(CAPACITY / 2, { kind: Kind[kind] });
    for (let i = 0; i < 60; i++) model.call(1);
    model.run(4_000);
    expectUndisturbed(holder);
  });

  it.each(['renew', 'get'] as const)('of the op %s, a small caller can renew and acquire', (kind) => {
    const model = warmModel(CAPACITY);
    const small = [model.call(SMALL, { kind: Kind.renew }), model.call(1)];
    const flood = model.call(3 * CAPACITY, { kind: Kind[kind] });
    model.run(4_000);
    for (const caller of small) expectUndisturbed(caller);
    expect(flood.rejected).toBeGreaterThan(0);
  });

  it('of releases, none is rejected', () => {
    const model = warmModel(CAPACITY);
    const flood = model.call(2 * CAPACITY, { kind: Kind.release });
    model.run(4_000);
    expect(flood.rejected).toBe(0);
  });

  it.each([0, 2])('an owner that completes %i ops per ms leaves the others their allowance', (perMs) => {
    const model = warmModel(CAPACITY, perMs);
    const [healthy, stuck] = [model.call(30, { owner: 0 }), model.call(60, { owner: 1 })];
    model.run(3_500);
    expectUndisturbed(healthy, 5);
    expect(stuck.rejected).toBeGreaterThan(0);
    expect(model.entries[0].gate.state.queued).toBeLessThanOrEqual(LIMITS.queuedOpsMax);
  });

  it("whole frames are shed unparsed only if they are a heavy caller's, and every owner is overloaded", () => {
    const model = warmModel(20, 20);
    const { gate } = model.entries[0];
    const [small, flood] = [model.call(SMALL, { owner: 0 }), model.call(60, { owner: 0 })];
    const shed = () => [small, flood].map(({ flow }) => gate.shedsFrame(flow, 64));
    model.run(2_500);
    expect(shed()).toEqual([false, false]);
    const second = model.call(1, { owner: 1 });
    model.run(200);
    expect(shed()).toEqual([false, false]);
    second.perMs = 60;
    model.run(1_000);
    expect(shed()).toEqual([false, true]);
  });

  it('through 200 gateways, the queue of the owner stays short', () => {
    const model = warmModel(CAPACITY);
    const flood = Array.from({ length: 200 }, () => model.call(0.6, { entry: model.addEntry() }));
    const small = [model.call(SMALL), model.call(SMALL, { entry: model.entries[1] })];
    const renewing = model.call(SMALL, { entry: model.entries[1], kind: Kind.renew });
    model.run(8_000);
    expectUndisturbed(renewing, 3_000);
    model.run(6_000);
    for (const caller of small) expectUndisturbed(caller);
    expect(total(flood, 'completed')).toBeGreaterThan(0.9 * CAPACITY * 6_000);
  });

  it('from a process without a limit, the owner rejects only that link', () => {
    const model = warmModel(CAPACITY);
    const flood = model.call(3 * CAPACITY, { entry: model.addEntry(), isUnlimited: true });
    const small = model.call(SMALL);
    model.run(6_000);
    model.run(2_000);
    expectUndisturbed(small, 500);
    expect(flood.rejected).toBeGreaterThan(0);
  });

  it('the ops of one lock stay in order, whoever sends them, and each gets one response', () => {
    setLimits({ inFlightColdMin: LIMITS.inFlightMin });
    const kinds = fc.constantFrom(Kind.acquire, Kind.renew, Kind.release, Kind.get);
    const steps = fc.array(fc.tuple(fc.nat(2), kinds, fc.nat(5), fc.nat(20)), {
      minLength: 50,
      maxLength: 200,
    });
    const property = fc.property(steps, (all) => {
      const model = new Model(10, 20);
      const callers = [
        model.call(15, { owner: 0 }),
        model.call(1, { owner: 0 }),
        model.call(0, { owner: 1 }),
      ];
      const lastSentAt = new Map<number, number>();
      let arrived = 0;
      model.names = 100;
      for (const owner of model.owners)
        owner.parks = ({ hash, receivedAt }) => {
          if (hash > 5) return false;
          expect(receivedAt).toBeGreaterThanOrEqual(lastSentAt.get(hash) ?? 0);
          lastSentAt.set(hash, receivedAt);
          arrived++;
          return false;
        };
      model.run(600);
      for (const [caller, kind, name, pauseMs] of all) {
        callers[caller].send(kind, name);
        model.run(pauseMs);
      }
      for (const caller of callers) caller.perMs = 0;
      model.run(4_000);
      expect([arrived, model.entries[0].gate.state.queued]).toEqual([all.length, 0]);
    });
    fc.assert(property, { seed: 1, numRuns: 15 });
  });
});

describe('after an outage', () => {
  it.each(['acquire', 'release'] as const)('renewals overtake its backlog of the op %s', (kind) => {
    const model = warmModel(CAPACITY);
    const load = model.call(CAPACITY / 2, { kind: Kind[kind] });
    const small = model.call(SMALL, { kind: Kind.renew });
    model.run(1_000);
    model.owners[0].perMs = 0;
    model.run(6_000);
    model.owners[0].perMs = CAPACITY;
    model.run(200);
    expect(small.completed).toBeGreaterThanOrEqual(SMALL * 6_000);
    model.run(7_000);
    expect(load.rejected).toBe(0);
  });

  it('that outlasts their timeout, ops have been passed on, so that they get its error', () => {
    const model = warmModel(CAPACITY);
    const burst = model.call(0);
    model.owners[0].perMs = 0;
    for (let i = 0; i < 10_000; i++) burst.send();
    model.run(7_500);
    expect([burst.rejected, model.entries[0].gate.state.queued]).toEqual([0, 0]);
  });
});

describe('nothing is rejected', () => {
  it.each([70, 300])('with a shard that is %i ms away, and no latency is added', (latencyMs) => {
    const model = new Model(200);
    model.owners[0].latencyMs = latencyMs;
    const load = model.call(66);
    model.run(2_000);
    expect(load.rejected).toBe(0);
    model.run(3_000);
    expectUndisturbed(load, latencyMs + 2);
  });

  it('when a shard becomes distant', () => {
    const model = warmModel(200);
    const load = model.call(66);
    model.owners[0].latencyMs = 100;
    model.run(6_000);
    expect(load.rejected).toBe(0);
    model.run(1_000);
    expectUndisturbed(load, 102);
  });

  it('during a cold start', () => {
    const model = new Model(30);
    const load = model.call(66);
    model.run(3_000);
    expect(load.rejected).toBe(0);
    model.owners[0].perMs = 120;
    model.run(3_000);
    expect(load.rejected).toBe(0);
  });

  it('during a burst, which a small caller overtakes', () => {
    const model = warmModel(CAPACITY);
    const [small, burst] = [model.call(SMALL), model.call(0)];
    for (let i = 0; i < LIMITS.socketRequestsMax; i++) burst.send();
    model.run(4_000);
    expect(burst.completed).toBe(LIMITS.socketRequestsMax);
    expectUndisturbed(small);
  });

  it('near the capacity, once a short overload is over, although the owner keeps pausing', () => {
    const model = warmModel(CAPACITY);
    const load = model.call(3 * CAPACITY);
    model.run(2_000);
    load.perMs = 0.75 * CAPACITY;
    const rejected = Array.from({ length: 6 }, () => {
      model.owners[0].perMs = 0;
      model.run(80);
      const duringPause = load.rejected;
      model.owners[0].perMs = CAPACITY;
      model.run(700);
      return duringPause + load.rejected;
    });
    expect(rejected.slice(3)).toEqual([0, 0, 0]);
  });

  it('during a failover', () => {
    const model = warmModel(CAPACITY);
    const load = model.call(CAPACITY / 2);
    model.owners[0].perMs = 0;
    model.run(3_000);
    expect(load.rejected).toBe(0);
    model.owners[0].perMs = CAPACITY;
    model.run(4_000);
    expect(load.rejected).toBe(0);
  });

  it('while many ops are parked', () => {
    const model = warmModel(CAPACITY);
    model.owners[0].parks = ({ kind }) => kind === Kind.watch;
    const [load] = [model.call(20), model.call(11, { kind: Kind.watch })];
    model.run(3_000);
    expectUndisturbed(load, 5);
  });
});
