/**
 * The rules of admission, with the production limits. All rates are per ms of virtual time. HOLDFAST_OVERLOAD_RUNS sets
 * the number of random scenarios.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import { type Caller, Model, TIMEOUT_MS } from './model.ts';

const CAPACITY = 100;
const SMALL = 0.05;

function expectUndisturbed({ rejected, completed, slowestMs }: Caller, withinMs = 250): void {
  expect(rejected).toBe(0);
  expect(completed).toBeGreaterThan(0);
  expect(slowestMs).toBeLessThanOrEqual(withinMs);
}

function total(callers: Caller[], figure: 'completed' | 'rejected'): number {
  return callers.reduce((sum, caller) => sum + caller[figure], 0);
}

describe('under a flood', () => {
  it('a small caller is served from the first moment, and the owner stays busy with a short queue', () => {
    const model = new Model(CAPACITY);
    const [small, flood] = [model.call(SMALL), model.call(3 * CAPACITY)];
    model.run(4_000);
    expectUndisturbed(small, 100);
    model.run(5_000);
    expectUndisturbed(small, 100);
    expect(flood.completed).toBeGreaterThan(0.99 * CAPACITY * 5_000);
    expect(flood.slowestMs).toBeLessThan(300);
    flood.perMs = CAPACITY / 2;
    model.run(1_000);
    model.run(1_000);
    expectUndisturbed(flood, 5);
    expect(model.owners[0].gate.isShedding).toBe(false);
  });

  it('that only the main thread limits, it reads all sockets promptly, and rejections leave time to serve', () => {
    const model = new Model(10_000);
    model.owners[0].costFactor = 10;
    const [small, flood] = [model.call(SMALL), model.call(2 * CAPACITY)];
    model.run(4_000);
    expectUndisturbed(small);
    model.run(4_000);
    expectUndisturbed(small);
    expect(flood.rejected).toBeGreaterThan(0);
    expect(flood.completed).toBeGreaterThan(0.6 * CAPACITY * 4_000);
  });

  it('the heaviest connection is rejected first', () => {
    const model = new Model(CAPACITY);
    const [medium, flood] = [model.call(CAPACITY / 2), model.call(3 * CAPACITY)];
    model.run(3_000);
    model.run(2_000);
    expectUndisturbed(medium);
    expect(flood.completed).toBeGreaterThan(0.4 * CAPACITY * 2_000);
  });

  it('callers with about the same rate wait equally long', () => {
    const model = new Model(CAPACITY);
    // They have two ranks, because a power of two lies between their rates.
    const callers = Array.from({ length: 7 }, (_, i) => model.call(15 + i / 2));
    model.run(4_000);
    model.run(3_000);
    const slowest = callers.map(({ slowestMs }) => slowestMs);
    expect(Math.max(...slowest)).toBeLessThan(2 * Math.min(...slowest));
  });

  it('a principal gains nothing from many light connections', () => {
    const model = new Model(CAPACITY);
    const modest = model.call(5, { principal: 'modest' });
    const flood = Array.from({ length: 75 }, () => model.call(4, { principal: 'greedy' }));
    model.run(3_000);
    expectUndisturbed(modest);
    for (const caller of flood) caller.perMs = 0;
    const rejected = total(flood, 'rejected');
    model.run(500);
    const { shedByPrincipal, shedCallers } = model.owners[0].gate.state;
    expect([...shedByPrincipal]).toEqual([['greedy', rejected + total(flood, 'rejected')]]);
    expect(shedCallers).toMatchObject([{ principal: 'greedy', address: '10.0.0.1' }]);
  });

  it('of new connections, each lighter than a small caller, that caller keeps its usual rate', () => {
    const model = new Model(30);
    const small = model.call(SMALL);
    model.run(5_000);
    const flood = Array.from({ length: 2_000 }, () => model.call(0.04));
    model.run(8_000);
    // The backlog's bound is 270 ms of this worker's time.
    expectUndisturbed(small, 350);
    expect(total(flood, 'rejected')).toBeGreaterThan(0);
  });

  it.each(['renew', 'sessionRenew', 'release', 'sessionEnd'] as const)(
    'a heavy caller can still %s',
    (kind) => {
      const model = new Model(CAPACITY);
      const holder = model.call(CAPACITY / 2, { kind: Kind[kind] });
      const flood = Array.from({ length: 30 }, () => model.call(10));
      model.run(3_000);
      expect(total(flood, 'rejected')).toBeGreaterThan(0);
      expect(holder.rejected).toBe(0);
      model.run(3_000);
      model.run(1_000);
      expectUndisturbed(holder, 500);
    },
  );

  it('of reads, a small caller can renew and acquire', () => {
    const model = new Model(CAPACITY);
    const small = [model.call(SMALL, { kind: Kind.renew }), model.call(1)];
    const flood = model.call(3 * CAPACITY, { kind: Kind.get });
    model.run(4_000);
    for (const caller of small) expectUndisturbed(caller);
    expect(flood.rejected).toBeGreaterThan(0);
  });

  it('a slow owner soon delays no request for the others', () => {
    const model = new Model(CAPACITY, 10);
    const [healthy, stuck] = [model.call(60, { owner: 0 }), model.call(60, { owner: 1 })];
    model.run(5_000);
    model.run(2_000);
    expectUndisturbed(healthy, 5);
    expect(stuck.rejected).toBeGreaterThan(0);
  });

  it('of three owners, a small caller at each is served', () => {
    const model = new Model(CAPACITY, CAPACITY, CAPACITY);
    const small = model.owners.map((entry) => model.call(SMALL, { entry }));
    const flood = model.owners.map((entry) => model.call(3 * CAPACITY, { entry }));
    model.run(4_000);
    for (const caller of small) expectUndisturbed(caller);
    expect(total(flood, 'completed')).toBeGreaterThan(0.95 * 3 * CAPACITY * 4_000);
  });

  it("at the owner, another process's callers get their share", () => {
    const model = new Model(CAPACITY);
    const medium = model.call(10, { entry: model.addGateway() });
    model.call(3 * CAPACITY);
    model.run(4_000);
    expectUndisturbed(medium);
  });

  it('through 200 gateways, the queue of the owner stays short', () => {
    const model = new Model(CAPACITY);
    const gateways = Array.from({ length: 200 }, () => model.addGateway());
    const flood = gateways.map((entry) => model.call(1.5, { entry }));
    const small = [model.call(SMALL), model.call(SMALL, { entry: gateways[0] })];
    model.run(1_000);
    // The owner counts its senders once per sweep. Until then, each may use the whole bound.
    for (const caller of small) expectUndisturbed(caller, 500);
    model.run(1_000);
    for (const caller of small) expectUndisturbed(caller);
    expect(total(flood, 'completed')).toBeGreaterThan(0.95 * CAPACITY * 1_000);
  });
});

describe('callers that limit their open requests', () => {
  const openMax = 40_000;

  it.each([1.05, 1.5, 4])('are shed at %s × the capacity, before their own backlog gets long', (factor) => {
    const model = new Model(CAPACITY);
    const [small, load] = [model.call(SMALL), model.call(factor * CAPACITY, { openMax })];
    // At the lowest rate, the queue takes 5 s to get long.
    model.run(5_000 + TIMEOUT_MS / 2);
    model.run(3_000);
    expectUndisturbed(small, 100);
    expect(load.slowestMs).toBeLessThan(350);
    expect(load.completed).toBeGreaterThan(0.95 * CAPACITY * 3_000);
  });

  it('are shed sooner if the overload returns', () => {
    const model = new Model(CAPACITY);
    const load = model.call(1.5 * CAPACITY, { openMax });
    model.run(6_000);
    load.perMs = CAPACITY / 2;
    model.run(1_500);
    expect(model.owners[0].gate.isShedding).toBe(false);
    load.perMs = 1.5 * CAPACITY;
    model.run(TIMEOUT_MS);
    expect(load.slowestMs).toBeLessThan(2 * LIMITS.shedAgainMs);
  });

  it.each([
    { why: 'few requests wait', capacity: 30, openMax: LIMITS.shedQueuedOpsMax },
    { why: 'requests wait only briefly', capacity: 500, openMax },
  ])('are not shed while $why', ({ capacity, openMax }) => {
    const model = new Model(capacity);
    const bulk = model.call(1.2 * capacity, { openMax });
    model.run(TIMEOUT_MS);
    expect(model.owners[0].gate.state.queued).toBeGreaterThan(0);
    expect(bulk.rejected).toBe(0);
  });

  it('are not shed while they catch up after a pause of etcd', () => {
    const model = new Model(CAPACITY);
    const load = model.call(0.8 * CAPACITY, { openMax });
    model.owners[0].worker.pausedUntil = 950;
    model.run(TIMEOUT_MS);
    expect([load.rejected, model.owners[0].gate.state.queued]).toEqual([0, 0]);
  });
});

describe('an outage', () => {
  it.each([1, 3])(
    'of all %i owners leaves its backlog behind a small caller, and nothing is shed',
    (owners) => {
      const model = new Model(...Array<number>(owners).fill(2 * CAPACITY));
      const [load, small] = [model.call(50), model.call(SMALL, { kind: Kind.renew })];
      model.run(1_000);
      for (const { worker } of model.owners) worker.pausedUntil = model.now + 4_500;
      model.run(4_600);
      expect(small.completed).toBeGreaterThanOrEqual(SMALL * 4_500);
      expect(load.rejected).toBe(0);
      model.run(5_000);
      expect([load.rejected, model.owners[0].gate.state.queued]).toEqual([0, 0]);
    },
  );

  it('of all owners leaves few ops open, also while only some of them are back', () => {
    const model = new Model(CAPACITY, CAPACITY, CAPACITY);
    const load = model.call(30);
    const { connections } = model.owners[0];
    model.run(1_000);
    for (const [i, { worker }] of model.owners.entries()) worker.pausedUntil = model.now + 3_000 + 1_000 * i;
    model.run(2_900);
    // What was sent until the owners reported their stall.
    expect(connections.open).toBeLessThan(load.perMs * (LIMITS.stallMs + 20));
    model.run(2_000);
    expect(connections.open).toBeLessThan(load.perMs * LIMITS.stallMs);
    model.run(3_000);
    expect([load.rejected, model.owners[0].gate.state.queued]).toEqual([0, 0]);
  });

  it('of all owners, of which one never returns, delays the requests for the others for a few seconds', () => {
    const model = new Model(CAPACITY, CAPACITY);
    const healthy = model.call(10, { owner: 0 });
    model.call(10, { owner: 1 });
    model.owners[0].worker.pausedUntil = 2_000;
    model.owners[1].worker.pausedUntil = Infinity;
    model.run(6_000);
    expect(healthy.rejected).toBe(0);
    model.run(1_000);
    expectUndisturbed(healthy, 5);
  });

  it('of one owner delays the requests for another only briefly', () => {
    const model = new Model(CAPACITY, CAPACITY);
    const healthy = model.call(30, { owner: 0 });
    model.call(30, { owner: 1 });
    model.owners[1].worker.pausedUntil = 6_000;
    model.run(2_500);
    expectUndisturbed(healthy, LIMITS.outageAfterMs);
    model.run(3_000);
    expectUndisturbed(healthy, 5);
  });

  it.each([0, 5_000])('leaves no patience to a flood that begins %i ms after it', (afterMs) => {
    const model = new Model(30);
    const flood = model.call(0);
    flood.send(1);
    model.owners[0].worker.pausedUntil = 1_500;
    model.run(1_500 + afterMs);
    flood.perMs = 60;
    model.run(TIMEOUT_MS - 2_500);
    expect(flood.rejected).toBeGreaterThan(0);
  });

  it('that outlasts their timeout gets the ops passed on, so that they get its error', () => {
    const model = new Model(CAPACITY);
    const load = model.call(20);
    model.owners[0].worker.pausedUntil = Infinity;
    model.run(2_000);
    load.perMs = 0;
    expect(model.owners[0].gate.state.queued).toBeGreaterThan(0);
    model.run(TIMEOUT_MS - 500);
    expect([load.rejected, model.owners[0].gate.state.queued]).toEqual([0, 0]);
  });
});

describe('nothing is rejected', () => {
  it.each([70, 240])('with a shard that is %i ms away, and no latency is added', (latencyMs) => {
    const model = new Model(200);
    model.owners[0].worker.latencyMs = latencyMs;
    const load = model.call(150);
    model.run(3_000);
    expectUndisturbed(load, 2 * latencyMs + 2);
  });

  it('with an owner in another region, and no latency is added', () => {
    const model = new Model(200);
    const load = model.call(150, { entry: Object.assign(model.addGateway(), { distanceMs: 150 }) });
    model.run(3_000);
    expectUndisturbed(load, 160);
  });

  it('during a cold start', () => {
    const model = new Model(30);
    const load = model.call(66);
    model.run(3_000);
    expect(load.rejected).toBe(0);
    model.owners[0].worker.perMs = 120;
    model.run(3_000);
    expect(load.rejected).toBe(0);
  });

  it('during a burst, which a small caller overtakes', () => {
    const model = new Model(CAPACITY);
    const [small, burst] = [model.call(SMALL), model.call(0)];
    burst.send(LIMITS.socketRequestsMax);
    model.run(2_000);
    expect(burst.completed).toBe(LIMITS.socketRequestsMax);
    expectUndisturbed(small);
  });

  it('near the capacity, once a short overload is over, although the owner keeps pausing', () => {
    const model = new Model(CAPACITY);
    const load = model.call(3 * CAPACITY);
    model.run(2_000);
    load.perMs = 0.75 * CAPACITY;
    const rejected = Array.from({ length: 6 }, () => {
      model.owners[0].worker.perMs = 0;
      model.run(150);
      const duringPause = load.rejected;
      model.owners[0].worker.perMs = CAPACITY;
      model.run(700);
      return duringPause + load.rejected;
    });
    expect(rejected.slice(3)).toEqual([0, 0, 0]);
  });

  interface SlowCommits {
    readonly owners: number;
    readonly perMs: number;
    readonly callers: number;
    readonly hasGateway: boolean;
    /** Each sets the latency of the owners from `owner` on. */
    readonly phases: readonly { ms: number; latencyMs: number; owner: number }[];
  }

  function outcomeOf(
    { owners, perMs, callers, hasGateway, phases }: SlowCommits,
    { admitsAll = false } = {},
  ) {
    const model = new Model(...Array<number>(owners).fill(CAPACITY));
    const entry = hasGateway ? model.addGateway() : model.owners[0];
    for (const process of [entry, ...model.owners]) process.admitsAll = admitsAll;
    const load = Array.from({ length: callers }, () => model.call(perMs / callers, { entry }));
    const outcome = { rejected: 0, slowestMs: 0 };
    const run = (ms: number): void => {
      model.run(ms);
      outcome.rejected += total(load, 'rejected');
      outcome.slowestMs = Math.max(outcome.slowestMs, ...load.map(({ slowestMs }) => slowestMs));
    };
    for (const one of phases) {
      for (const { worker } of model.owners.slice(one.owner % owners)) worker.latencyMs = one.latencyMs;
      run(one.ms);
    }
    for (const caller of load) caller.perMs = 0;
    for (const { worker } of model.owners) worker.latencyMs = 2;
    run(TIMEOUT_MS);
    return outcome;
  }

  it('of a load near the capacity while the owners keep going down and coming back', () => {
    const lengths = [1_466, 1_055, 1_238, 789, 769, 236, 1_412, 836];
    const latencies = [854, 12, 1_389, 1_219, 600, 1_268, 1_346, 149];
    const phases = lengths.map((ms, i) => ({
      ms,
      latencyMs: latencies[i],
      owner: i === 2 || i === 3 ? 1 : 0,
    }));
    expect(outcomeOf({ owners: 2, perMs: 87, callers: 2, hasGateway: false, phases }).rejected).toBe(0);
  });

  it("of a load that is served in full without admission, whatever etcd's latency does", async () => {
    const latencyMs = fc.oneof(fc.integer({ min: 1, max: 150 }), fc.integer({ min: 1, max: 1_500 }));
    const phase = fc.record({ ms: fc.integer({ min: 50, max: 1_500 }), latencyMs, owner: fc.nat(2) });
    const scenarios = fc.record({
      owners: fc.integer({ min: 1, max: 3 }),
      perMs: fc.integer({ min: 1, max: 90 }),
      callers: fc.integer({ min: 1, max: 3 }),
      hasGateway: fc.boolean(),
      phases: fc.array(phase, { minLength: 2, maxLength: 8 }),
    });
    let served = 0;
    const property = fc.property(scenarios, (scenario) => {
      const without = outcomeOf(scenario, { admitsAll: true });
      if (without.rejected > 0 || without.slowestMs > TIMEOUT_MS) return;
      // The queue is bounded on purpose, and without admission only memory bounds the backlog.
      if (without.slowestMs * scenario.perMs > LIMITS.queuedOpsMax) return;
      served++;
      expect(outcomeOf(scenario).rejected).toBe(0);
    });
    const numRuns = Number(process.env['HOLDFAST_OVERLOAD_RUNS'] ?? 30);
    await fc.assert(property, { numRuns });
    expect(served).toBeGreaterThan(numRuns / 2);
  });
});
