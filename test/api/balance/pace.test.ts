/** Runs the paces of several processes against a model of their clients, with reports that are out of date. */
import { describe, expect, test } from 'vitest';
import { movesBelow, Pace, REQUESTS, SOCKETS } from '../../../src/api/balance/pace.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Chance } from '../../client/chance.ts';

const ROUTES = ['URLs', 'balancer', 'HTTP'] as const;
const SEEDS = Array.from({ length: 20 }, (_, i) => i + 1);

class Model {
  readonly connections: number[];
  /** Clients can reach only the first so many processes. */
  reachable: number;
  tries = 0;
  requestsPerConnection = 30;
  private readonly route: (typeof ROUTES)[number];
  private readonly random: () => number;
  private readonly paces: Pace[];
  private readonly due: number[];
  private reports: number[];

  constructor(route: Model['route'], connections: readonly number[], seed: number) {
    this.route = route;
    this.random = new Chance(seed).random;
    this.connections = [...connections];
    this.reachable = connections.length;
    this.paces = connections.map(() => new Pace(route === 'HTTP' ? REQUESTS : SOCKETS));
    this.due = connections.map(this.random);
    this.reports = this.loads();
  }

  /** The largest deviation from the mean, as a fraction of it. */
  get spread(): number {
    const counts = this.connections.slice(0, this.reachable);
    const mean = counts.reduce((sum, count) => sum + count) / counts.length;
    return Math.max(...counts.map((count) => Math.abs(count / mean - 1)));
  }

  run(minutes: number): this {
    this.tries = 0;
    for (let ms = 0; ms < minutes * 60_000; ms += LIMITS.balanceIntervalMs) {
      const loads = this.loads();
      for (const [i, pace] of this.paces.entries()) {
        const others = new Map(this.reports.map((load, other) => [`${other}`, load]));
        others.delete(`${i}`);
        for (this.due[i] += pace.next(loads[i], others); this.due[i] >= 1; this.due[i]--) this.move(i);
      }
      this.reports = loads;
    }
    return this;
  }

  private loads(): number[] {
    if (this.route !== 'HTTP') return [...this.connections];
    const means = this.connections.map((count) => count * this.requestsPerConnection);
    return means.map((mean) => mean + Math.sqrt(6 * mean) * (this.random() - this.random()));
  }

  private move(from: number): void {
    const { connections, route, reachable } = this;
    const lightest = connections.indexOf(Math.min(...connections.slice(0, reachable)));
    const to = route === 'URLs' ? lightest : Math.floor(this.random() * reachable);
    this.tries++;
    if (connections[from] === 0 || (route !== 'HTTP' && connections[to] >= movesBelow(connections[from])))
      return;
    connections[from]--;
    connections[to]++;
  }
}

describe.each(ROUTES)('with %s', (route) => {
  const minutes = route === 'HTTP' ? 3 : 2;

  test.for([
    [365, 238, 0],
    [600, 0, 0],
    [30, 30, 0],
    [10_000, 10_000, 0],
    [200, 200, 0, 0, 0, 0],
    [...Array<number>(12).fill(300), 0],
  ])('%i, %i, %i … are even in time, and then stay', (connections) => {
    const total = connections.reduce((sum, count) => sum + count);
    for (const seed of SEEDS) {
      const model = new Model(route, connections, seed);
      expect(model.run(minutes).spread, `seed ${seed}`).toBeLessThanOrEqual(0.25);
      expect(model.run(1).run(2).tries, `seed ${seed}`).toBeLessThanOrEqual(5 + total / 50);
    }
  });

  test('processes that no client reaches cost the others single tries, and soon one per minute', () => {
    const model = new Model(route, [300, 300, 0, 0, 0], 1);
    model.reachable = 2;
    expect(model.run(3).tries).toBeLessThanOrEqual(2 * 52);
    expect(model.run(10).tries).toBeLessThanOrEqual(2 * 11);
  });

  test('clients that always return to a busier process are soon asked once per minute', () => {
    const model = new Model(route, [300, 100], 1);
    model.reachable = 1;
    expect(model.run(10).run(10).tries).toBeLessThanOrEqual(11);
  });

  test('a new gateway gets its share although no client reaches the owners', () => {
    for (const seed of SEEDS) {
      const model = new Model(route, [300, 300, 0, 0, 0, 0], seed);
      model.reachable = 3;
      expect(model.run(2).spread, `seed ${seed}`).toBeLessThanOrEqual(0.25);
    }
  });

  test('a process is found when a balancer adds it much later', () => {
    const model = new Model(route, [300, 300, 0], 1);
    model.reachable = 2;
    model.run(60).reachable = 3;
    expect(model.run(10).spread).toBeLessThanOrEqual(0.25);
  });

  test('an even cluster moves nothing', () => {
    expect(new Model(route, [205, 200, 195], 1).run(10).tries).toBe(0);
  });
});

test.for([
  { requestsPerConnection: 1, minutes: 8 },
  { requestsPerConnection: 3, minutes: 3 },
  { requestsPerConnection: 1_000, minutes: 3 },
])(
  'HTTP connections with $requestsPerConnection requests per interval are even after $minutes minutes',
  ({ requestsPerConnection, minutes }) => {
    for (const seed of SEEDS) {
      const model = Object.assign(new Model('HTTP', [300, 300, 0], seed), { requestsPerConnection });
      expect(model.run(minutes).spread, `seed ${seed}`).toBeLessThanOrEqual(0.25);
    }
  },
);

test('a single busy HTTP connection is passed on at most once per interval', () => {
  expect(new Model('HTTP', [1, 0, 0], 1).run(10).tries).toBeLessThanOrEqual(
    600_000 / LIMITS.balanceIntervalMs,
  );
});

test('no course of the other loads makes more than 1.5 % of the HTTP responses end their connections', () => {
  const own = 900;
  for (const seed of SEEDS) {
    const { random } = new Chance(seed);
    const pace = new Pace(REQUESTS);
    for (let interval = 0, rising = 0; interval < 200; interval++) {
      rising += seed * random();
      const tries = pace.next(own, new Map(Object.entries({ rising, erratic: 2 * own * random() })));
      expect(tries / own, `seed ${seed}`).toBeLessThanOrEqual(0.015);
    }
  }
});
