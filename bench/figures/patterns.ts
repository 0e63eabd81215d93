/** The tables of competing callers, of few callers and of many small clients. */
import { whole } from '../../loadtest/report/text.ts';
import type { LoopRow } from '../alternatives/patterns/closed-loop.ts';
import { PAIR_RATIOS_MIN } from '../alternatives/patterns/objectives.ts';
import type { PairRow, Rival } from '../alternatives/patterns/pairs.ts';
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

function rate(row: LoopRow): string {
  // The rows of other languages have no latency.
  return count(row.perSecond) + (Number.isFinite(row.p50Ms) ? ` (${times(row.p50Ms)} ms)` : '');
}

/** A ratio with its objective, in bold if it misses that. */
function ratio({ name, ratios }: PairRow, rival: Rival): string {
  const [value, bound] = [ratios[rival], PAIR_RATIOS_MIN[name]?.[rival]];
  if (value === undefined) return '';
  if (bound === undefined) return value.toFixed(2);
  return `${value < bound ? `**${value.toFixed(2)}**` : value.toFixed(2)} (${bound})`;
}

export function fewCallers(result = readResult('few-callers')): string[] {
  const rows = result.pairs.map((pair) => [
    PATTERNS[pair.name].title,
    count(pair.holdfast.perSecond),
    ...(['release', 'redis', 'etcd'] as const).map((rival) => ratio(pair, rival)),
  ]);
  const head = `row | locks/s | ÷ ${result.release ?? 'release'} | ÷ Redis | ÷ etcd`;
  return [table(head, rows), method(result)];
}

/** The rows that `fewCallers` lacks. */
export function smallClients(result = readResult('patterns')): string[] {
  const shown = readResult('few-callers').pairs.map(({ name }) => name);
  const rows = result.pairs
    .filter(({ name }) => !shown.includes(name))
    .map((pair) => [PATTERNS[pair.name].title, rate(pair.holdfast), rate(pair.redis), ratio(pair, 'redis')]);
  return [table(`locks/s (median wait) | version ${result.version} | Redis | ÷ Redis`, rows)];
}
