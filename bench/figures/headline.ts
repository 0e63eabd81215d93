/** The README's figures: what an application gets, the service levels, and what failures cost. */
import { whole } from '../../loadtest/report/text.ts';
import { median } from '../../loadtest/results/statistics.ts';
import type { LoopRow } from '../alternatives/patterns/closed-loop.ts';
import type { Side } from '../alternatives/patterns/pairs.ts';
import { type Pattern, PATTERNS, STORAGE_TITLES } from '../alternatives/patterns/patterns.ts';
import { isMet, readLevels } from './levels.ts';
import { type Context, readResult } from './parts.ts';
import { readPauses } from './pauses.ts';
import { roughly } from './refit.ts';
import { measured, table } from './text.ts';

const PERFORMANCE = 'docs/reference/performance.md';

const seconds = (ms: number): string => `${roughly(ms / 1_000)} s`;
const versionsOf = (...results: Context[]): string =>
  [...new Set(results.map(({ version }) => version))].toSorted().join(' and ');

/** The start of the names of a storage's rows, and the labels of its sides. */
const CALLER_ROWS: readonly (readonly [string, Partial<Record<Side, string>>])[] = [
  ['slow', { holdfast: 'Holdfast, `npm start`', redis: 'Redis, redis-semaphore' }],
  ['replicated', { holdfast: 'Holdfast on etcd', etcd: "etcd's own locks", redis: 'Redis, redlock' }],
  ['default', { holdfast: 'Holdfast, `npm start`', redis: 'Redis, redis-semaphore' }],
];

export function callers(result = readResult('few-callers')): string[] {
  const cell = ({ perSecond, p50Ms }: LoopRow): string =>
    `${whole(roughly(perSecond))} (${roughly(p50Ms)} ms)`;
  const rows = CALLER_ROWS.flatMap(([start, labels]) => {
    const pairs = [1, 16, 500].map((count) => result.pairs.find(({ name }) => name === `${start}-${count}`)!);
    return Object.entries(labels).map(([side, label], i) => [
      i === 0 ? STORAGE_TITLES[(PATTERNS[pairs[0].name] as Pattern).storage!] : '',
      label,
      ...pairs.map((pair) => cell(pair[side as Side]!)),
    ]);
  });
  return [
    `In [this benchmark](docs/reference/alternatives.md#few-callers-and-small-clients) of version ${result.version}, the callers share one TypeScript client, every store syncs to disk, and all run on ${result.host}:`,
    table('storage | locks/s (median wait) | 1 caller | 16 callers | 500 callers', rows),
  ];
}

/** Three sentences. With the one above the table, that is all that the README says of performance. */
export function headline(): string[] {
  const pause = seconds(median(readPauses().loaded.times));
  const crash = `When one of three processes crashes under load, its locks [pause](${PERFORMANCE}#failover) for ${pause}.`;
  return [[rates(), levels(), crash].join(' ')];
}

function rates({ rows } = readResult('gate')): string {
  const [steady, peak] = ['steady', 'peak'].map((name) => {
    const { rate, figures } = rows.find((row) => row.name === name)!;
    const latency =
      figures && `a P50 of ${measured(figures.p50Ms)} ms and a P95 of ${measured(figures.p95Ms)} ms`;
    return `${whole(rate)} ops/s ${latency ? `at ${latency}` : 'not at all'}`;
  });
  return `In batches, one process serves ${steady}, and ${peak}.`;
}

function levels(parts = readLevels()): string {
  const rows = parts.flatMap((part) => part.rows);
  const met = `${rows.filter(isMet).length} of ${rows.length} [service levels](${PERFORMANCE}#service-levels)`;
  return `Version ${versionsOf(...parts)} met ${met} on ${parts[0].host}; they need both cores, and slower cores miss some.`;
}
