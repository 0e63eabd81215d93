/** The tables of competing callers. */
import { whole } from '../../loadtest/report/text.ts';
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
