/** The README's figures: what an application gets, the service levels, and what failures cost. */
import { whole } from '../../loadtest/report/text.ts';
import { median, sum } from '../../loadtest/results/statistics.ts';
import type { LoopRow } from '../alternatives/patterns/closed-loop.ts';
import { PATTERNS } from '../alternatives/patterns/patterns.ts';
import { isMet, judged, labelOf, missedTargets, readGoals, readLevels } from './levels.ts';
import { type Context, readResult } from './parts.ts';
import { homeFault, readPauses } from './pauses.ts';
import { roughly } from './refit.ts';
import { count, errorsText, table } from './text.ts';

const PERFORMANCE = 'docs/reference/performance.md';

/** How a level differs from one process that acquires and releases. */
const LEVELS: Readonly<Record<string, string>> = {
  production: ': TLS, keys, quotas, audit log',
  cluster: ': three processes',
  mixed: ': 80 % reads',
  'cached-cluster': ': three processes, Redis',
};

const seconds = (ms: number): string => `${roughly(ms / 1_000)} s`;
const versionsOf = (...results: Context[]): string =>
  [...new Set(results.map(({ version }) => version))].toSorted().join(' and ');

export function callers(result = readResult('default-server')): string[] {
  const cell = (row: LoopRow | undefined): string =>
    row === undefined ? '–' : `${whole(roughly(row.perSecond))} (${roughly(row.p50Ms)} ms)`;
  const row = (label: string, key: 'holdfast' | 'holdfastOnEtcd' | 'redis' | 'etcd'): string[] => [
    label,
    ...result.pairs.map((pair) => cell(pair[key])),
  ];
  const head = result.pairs
    .map(({ name }) => PATTERNS[name].callers)
    .map((n) => `${n} caller${n > 1 ? 's' : ''}`);
  return [
    table(['locks/s (median wait)', ...head].join(' | '), [
      row('Holdfast, `npm start`', 'holdfast'),
      row('Holdfast on etcd', 'holdfastOnEtcd'),
      row('Redis, redis-semaphore', 'redis'),
      row("etcd's own locks", 'etcd'),
    ]),
    `Median of ${result.runs}, version ${result.version}: \`${result.command}\`.`,
  ];
}

export function levelsInBrief(levels = readLevels(), goals = readGoals()): string[] {
  const rows = levels
    .flatMap((part) => part.rows)
    .map((row) => [labelOf(row) + (LEVELS[row.name] ?? ''), whole(row.rate), ...judged(row)]);
  const further = goals.flatMap((part) => part.rows);
  const missed = further.filter((row) => !isMet(row)).map((row) => `${labelOf(row)} (${missedTargets(row)})`);
  return [
    table('level | ops/s | target: measured | verdict', rows),
    `Version ${versionsOf(...levels)}. Of ${further.length} [further goals](${PERFORMANCE}#further-goals), ` +
      `version ${versionsOf(...goals)} missed ${missed.join(' and ') || 'none'}.`,
  ];
}

export function failures(): string[] {
  const { kill, freeze, loaded } = readPauses();
  const pause = ({ times }: typeof kill): string => seconds(median(times));
  const link = (event: string, anchor: string): string => `[${event}](${PERFORMANCE}#${anchor})`;
  const crash = `its locks pause for ${pause(kill)}, or ${pause(loaded)} at 66,667 ops/s`;
  const version = versionsOf(...(['failover', 'loaded', 'rollouts', 'region-loss'] as const).map(readResult));
  return [
    table(`event | what applications see in version ${version}`, [
      [link('one of three processes crashes', 'failover'), crash],
      ['it freezes', `they pause for ${pause(freeze)}`],
      [link('a rollout, with ten million locks', 'rollouts'), rollout()],
      [link('the home region is lost', 'failover'), regionLoss()],
    ]),
  ];
}

function rollout(result = readResult('rollouts')): string {
  const { slowestMs, errors, acquires, lost } = result.rows.find(({ event }) => event === 'surge')!;
  const failed = errorsText(sum(Object.values(errors)) / acquires);
  return `the slowest acquire takes ${seconds(slowestMs)}; ${count(lost)} locks lost${failed}`;
}

function regionLoss(): string {
  const { times, runsThatLost } = homeFault(readResult('region-loss'), 'is killed');
  const pause = `${seconds(median(times))}, at most ${seconds(Math.max(...times))}`;
  const losses = `${runsThatLost(/ of 10 s/)} runs lost 10 s locks or sessions`;
  return `global locks pause for ${pause}; ${losses}, ${runsThatLost(/ of 15 s/)} any of 15 s`;
}
