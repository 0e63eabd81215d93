/** The table of each client beside the Redis library of its language. */
import { digits, whole } from '../../loadtest/report/text.ts';
import type { Compared } from '../runner/interleave.ts';
import { readResult } from './parts.ts';
import { count, source, table, times } from './text.ts';

const LIBRARIES: Readonly<Record<string, string>> = {
  TypeScript: 'redlock',
  'Python, asyncio': 'redis-py',
  'Python, threads': 'redis-py',
  Go: 'redsync',
  Java: 'Redisson',
};

const rateOf = (row: Compared): number => row.median['locksPerSecond'];
const cpuOf = (row: Compared): number => row.median['cpuUsPerLock'];

function rowsOf(results: readonly Compared[], callers: number): string[][] {
  return Object.entries(LIBRARIES).flatMap(([client, library]) => {
    const [ours, ...pools] = results.filter(({ name }) => name.startsWith(`${client}:`));
    if (pools.length === 0) return [];
    const [theirs] = pools.toSorted((a, b) => rateOf(b) - rateOf(a));
    const ratio = cpuOf(ours) / cpuOf(theirs);
    const rates = [ours, theirs].map(rateOf).map(count).join(' / ');
    return [
      [`${client} / ${library}`, whole(callers), rates, times(cpuOf(ours), cpuOf(theirs)), digits(ratio)],
    ];
  });
}

export function clients(many = readResult('clients'), one = readResult('python-caller')): string[] {
  const rows = [...rowsOf(many.rows, 1_000), ...rowsOf(one.rows, 1)];
  return [
    table('client / Redis library | callers | locks/s | CPU µs per lock | CPU ratio', rows),
    source(many, one),
  ];
}
