import { expect, it } from 'vitest';
import { otherProcesses, Reachability } from '../../../src/api/health/reachability.ts';
import { OwnerMap } from '../../../src/cluster/routing/owner-map.ts';

it('counts the processes of a place, not those that only serve others', () => {
  const map = new OwnerMap(64, ['g0', 'e0'], 'me');
  const termOf = (process: string) =>
    ({ id: process, process, address: process, version: '', worker: 0, state: 'serving' }) as const;
  map.terms({ kind: 'terms', shard: 'g0', terms: ['far', 'further', 'near', 'me'].map(termOf) }, () => {});
  const inEurope = ['near', 'me'].map((process) => ({ ...termOf(process), id: `${process}-e0` }));
  map.terms({ kind: 'terms', shard: 'e0', terms: inEurope }, () => {});
  const others = (shard?: number): string[] =>
    otherProcesses(map, 'me', shard === undefined ? undefined : (one) => one === shard).map(({ id }) => id);
  expect(others()).toEqual(['far', 'further', 'near']);
  expect(others(0)).toEqual(['far', 'further', 'near']);
  expect(others(1)).toEqual(['near']);
});

it.each([
  [{}, 6_000],
  [{ failureTimeoutMs: 10_000 }, 17_000],
])('is isolated only after the lease of a silent peer with %j has had time to end', (setting, afterMs) => {
  const map = new OwnerMap(64, ['s0'], 'me');
  const term = { id: 't', process: 'p', address: 'p:1', version: '', worker: 0, state: 'serving' } as const;
  map.terms({ kind: 'terms', shard: 's0', terms: [{ ...term, ...setting }] }, () => {});
  let isReachable = true;
  const reachability = new Reachability((reachable) => (isReachable = reachable));
  let now = 0;
  while (isReachable && now < 60_000) reachability.update(otherProcesses(map, 'me'), 0, (now += 250));
  expect(now).toBe(afterMs);
});
