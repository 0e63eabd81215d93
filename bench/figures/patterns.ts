/** The tables of competing callers and of many small clients. */
import { whole } from '../../loadtest/report/text.ts';
import type { LoopRow } from '../alternatives/patterns/closed-loop.ts';
import { PATTERNS } from '../alternatives/patterns/patterns.ts';
import { readResult } from './parts.ts';
import { count, method, table, times } from './text.ts';

export function patterns(result = readResult('patterns')): string[] {
  const rows = result.rows.map(({ name, library, failed, lost, ...row }, i) => [
    name === result.rows[i - 1]?.name ? '' : PATTERNS[name].title,
    library + (failed + lost > 0 ? ` (**${whole(failed)} failed, ${whole(lost)} lost**)` : ''),
    count(row.perSecond),
    times(row.p50Ms, row.p99Ms),
    PATTERNS[name].callers > 1 ? row.fairness.toFixed(2) : '',
    count(row.clientUs + row.serverUs + row.storeUs),
  ]);
  const growth = result.growth.map(({ name, fewUs, manyUs }) => `\`${name}\` ${times(fewUs, manyUs)}`);
  return [
    table('pattern | library | turns/s | P50 / P99 ms | fairness | CPU µs', rows),
    `The client's CPU µs per item, with ${whole(result.items)} / ${whole(10 * result.items)} items: ${growth.join(', ')}.`,
    method(result),
  ];
}

/** The README has the other rows of the default server. */
export function smallClients(result = readResult('patterns')): string[] {
  const inReadme = readResult('default-server').pairs.map(({ name }) => name);
  const cell = (row: LoopRow | undefined): string => {
    if (row === undefined) return '–';
    // Python's rows have no latency.
    return count(row.perSecond) + (Number.isFinite(row.p50Ms) ? ` (${times(row.p50Ms)} ms)` : '');
  };
  const rows = result.pairs
    .filter(({ name }) => !inReadme.includes(name))
    .map(({ name, holdfast, holdfastOnEtcd, redis, ratio }) => [
      `\`${name}\``,
      ...[holdfast, holdfastOnEtcd, redis].map(cell),
      ratio.toFixed(2),
    ]);
  return [table('locks/s (median wait) | `npm start` | on etcd | Redis | `npm start` ÷ Redis', rows)];
}
