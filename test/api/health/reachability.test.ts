import { expect, it } from 'vitest';
import { otherProcesses } from '../../../src/api/health/reachability.ts';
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
