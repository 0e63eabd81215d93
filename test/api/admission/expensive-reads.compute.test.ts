/** Which listings run, wait and are rejected: in virtual time, and then over HTTP. */
import { expect, onTestFinished, test } from 'vitest';
import type { Identity } from '../../../src/api/identity/identity.ts';
import { type ExpensiveRead, ExpensiveReads } from '../../../src/api/admission/expensive-reads.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { until } from '../../../harness/patience.ts';
import { setLimits } from '../../worker/rig.ts';
import { call, fresh } from '../rig/calls.ts';
import { startRig } from '../rig/rig.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

interface Caller {
  readonly principal?: string;
  readonly port?: number;
  readonly query?: string;
  /** How long each of its requests runs, and how long it pauses between them. */
  readonly runMs?: number;
  readonly pauseMs?: number;
}

function newRoute() {
  const clock = new SteppedClock();
  const state = { running: 0, runningMax: 0, shed: 0, blockedMs: 0 };
  const reads = new ExpensiveReads({
    clock: { ...clock, after: clock.after.bind(clock), now: () => clock.now() + state.blockedMs },
    requestTimeoutMs: 8_000,
    shedReport: { count: () => void state.shed++ },
  });

  function exchangeOf(
    { principal = '', port = 0, query = '' }: Caller,
    onRejected = () => {},
  ): ExpensiveRead {
    const exchange: ExpensiveRead = {
      identity: { principal } as Identity,
      remoteEnd: { address: '127.0.0.1', port },
      path: '/v1/locks',
      query,
      waiting: true,
      onOver: undefined,
      guard: (step) => step(),
      fault: () => (exchange.onOver!(undefined), onRejected()),
    };
    return exchange;
  }

  /** Sends one request after the other. */
  function poll(caller: Caller, counts = { served: 0, rejected: 0 }) {
    const { runMs = 300, pauseMs = 1_000 } = caller;
    const again = () => clock.after(pauseMs, () => poll(caller, counts));
    const exchange = exchangeOf(caller, () => (counts.rejected++, again()));
    reads.submit(exchange, () => {
      state.runningMax = Math.max(state.runningMax, ++state.running);
      clock.after(runMs, () => (state.running--, counts.served++, exchange.onOver!('{}'), again()));
    });
    return counts;
  }
  return { reads, state, exchangeOf, poll, run: (ms: number) => clock.advance(ms) };
}

test.each<[string, number, (i: number) => Caller, Caller]>([
  ['connection', 300, (i) => ({ port: i + 1 }), { port: 9_999 }],
  ['query', 300, (i) => ({ query: `owner=${i}` }), { query: 'prefix=a' }],
  ['principal', 300, (i) => ({ principal: 'job', port: i }), { principal: 'operator' }],
  ['connection, when the queue is full', 3_000, (i) => ({ port: i + 1 }), { port: 9_999, query: 'a' }],
])('an occasional caller is told from a flood by its %s', (_, callers, flooder, operator) => {
  const { state, poll, run } = newRoute();
  const flood = Array.from({ length: callers }, (_, i) => poll(flooder(i)));
  run(4_000);
  const occasional = poll({ ...operator, pauseMs: 2_000 });
  run(20_000);
  expect(occasional.rejected).toBe(0);
  expect(occasional.served).toBeGreaterThanOrEqual(7);
  expect(state.runningMax).toBe(LIMITS.expensiveReadsRunningMax);
  expect(state.shed).toBeGreaterThan(callers);
  expect(state.shed).toBe(flood.reduce((sum, { rejected }) => sum + rejected, 0));
});

test('busy principals get equal time, whatever their connections and requests cost', () => {
  const { poll, run } = newRoute();
  const flood = (principal: string, length: number, runMs: number) =>
    Array.from({ length }, (_, port) => poll({ principal, port, runMs, pauseMs: 10 }));
  const floods = [flood('many', 400, 200), flood('few', 40, 20)];
  run(20_000);
  const [many, few] = floods.map((all) => all.reduce((sum, { served }) => sum + served, 0));
  expect((many * 200) / (few * 20)).toBeCloseTo(1, 0.5);
});

test('a burst is only delayed, and clients that leave free their positions and permits', () => {
  const { reads, state, exchangeOf, poll, run } = newRoute();
  const leaving = Array.from({ length: 20 }, () => exchangeOf({}));
  let started = 0;
  for (const exchange of leaving) reads.submit(exchange, () => void started++);
  const burst = Array.from({ length: 500 }, (_, port) => poll({ port, runMs: 10, pauseMs: 60_000 }));
  for (const exchange of leaving) exchange.onOver!(undefined);
  run(2_000);
  expect(burst.every(({ served }) => served === 1)).toBe(true);
  expect([started, state.shed]).toEqual([LIMITS.expensiveReadsRunningMax, 0]);
});

test('requests that do all their work at once get a quarter of the thread', () => {
  const { reads, state, exchangeOf, run } = newRoute();
  for (let i = 0; i < 200; i++) {
    const exchange = exchangeOf({ port: i });
    reads.submit(exchange, () => ((state.blockedMs += 5), exchange.onOver!('{}')));
  }
  expect(state.blockedMs).toBeLessThanOrEqual(10);
  run(600);
  expect(state.blockedMs / (600 + state.blockedMs)).toBeCloseTo(1 / 4, 1);
});

test.each(['/v1/locks', '/v1/top'])('the excess of GET %s is shed and reported', async (path) => {
  setLimits({ expensiveReadsRunningMax: 1, expensiveReadsWaitingMax: 2, topWaitMs: 60_000 });
  const rig = await startRig({ requestTimeoutMs: 60_000 });
  onTestFinished(() => rig.stop());
  rig.worker.silent = true;
  const flood = Promise.all(Array.from({ length: 7 }, () => call(rig, 'GET', path)));
  await until(() => rig.front.core.overload.state.shedByPrincipal.get('') === 4);
  expect((await call(rig, 'GET', '/v1/activity')).status).toBe(200);
  const acquire = call(rig, 'POST', fresh(), {});
  rig.worker.speak();
  expect((await acquire).status).toBe(201);
  const outcomes = (await flood).map(({ status, body }) => body.code ?? status);
  expect(outcomes.sort()).toEqual([200, 200, 200, ...Array.from({ length: 4 }, () => 'overloaded')]);
});
