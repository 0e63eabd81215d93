/** The README's figures: what an application gets, the service levels, and what failures cost. */
import { whole } from '../../loadtest/report/text.ts';
import { median } from '../../loadtest/results/statistics.ts';
import type { LoopRow } from '../alternatives/patterns/closed-loop.ts';
import type { Side } from '../alternatives/patterns/pairs.ts';
import { type Pattern, PATTERNS, STORAGE_TITLES } from '../alternatives/patterns/patterns.ts';
import { isMet, labelOf, missedTargets, readGoals, readLevels } from './levels.ts';
import { type Context, readResult } from './parts.ts';
import { homeFault, readPauses } from './pauses.ts';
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
    table('storage | locks/s (median wait) | 1 caller | 16 callers | 500 callers', rows),
    `Median of ${result.runs}, version ${result.version}: \`${result.command}\`.`,
  ];
}

export function headline(): string[] {
  const { kill, freeze } = readPauses();
  const [crash, frozen] = [kill, freeze].map(({ times }) => seconds(median(times)));
  const failover = readResult('failover');
  const items = [
    rates(),
    `${misses('[service levels]', 'service-levels', readLevels())} ${cores(readLevels())}`,
    misses('[further goals]', 'further-goals', readGoals()),
    `When one of three processes crashes, its locks [pause](${PERFORMANCE}#failover) for ${crash}; when it freezes, for ${frozen} (version ${failover.version}).`,
    regionLoss(),
  ];
  return [items.map((item) => `- ${item}`).join('\n')];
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

function misses(link: string, anchor: string, parts: ReturnType<typeof readLevels>): string {
  const rows = parts.flatMap((part) => part.rows);
  const missed = rows.filter((row) => !isMet(row)).map((row) => `${labelOf(row)} (${missedTargets(row)})`);
  const met = `Version ${versionsOf(...parts)} meets ${rows.length - missed.length} of ${rows.length} ${link}(${PERFORMANCE}#${anchor})`;
  return missed.length === 0 ? `${met}.` : `${met}, and misses ${missed.join(' and ')}.`;
}

function cores(parts: ReturnType<typeof readLevels>): string {
  const rows = parts.flatMap((part) => part.rows).toSorted((a, b) => a.coresNeeded - b.coresNeeded);
  const needs = rows.map(({ name, coresNeeded }) => `\`${name}\` ${coresNeeded.toFixed(1)}`);
  return `With etcd and the load, they need this many of that machine's cores: ${needs.join(', ')}.`;
}

/** The worse of the two faults, for each figure. */
function regionLoss(result = readResult('region-loss')): string {
  const faults = (['is killed', 'is cut off'] as const).map((fault) => homeFault(result, fault));
  const longest = seconds(Math.max(...faults.flatMap(({ times }) => times)));
  const [short, long] = [/ of 10 s/, / of 15 s/].map((ttl) =>
    Math.max(...faults.map(({ runsThatLost }) => runsThatLost(ttl))),
  );
  return (
    `When their home region is lost, global locks pause for up to ${longest}. With a TTL of 15 s, ${long} of ` +
    `${result.runs} runs lost a lock or session; with 10 s, ${short} did (version ${result.version}).`
  );
}
