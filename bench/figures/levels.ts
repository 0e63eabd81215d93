/** The blocks that show the profiles of loadtest/slo.yaml beside their objectives. */
import { digits, whole } from '../../loadtest/report/text.ts';
import { targetText, valueText } from '../../loadtest/slo/words.ts';
import { readResult, type Result } from './parts.ts';
import { count, measured, method, table, times } from './text.ts';

type Part = Result<'gate'>;
export type Row = Part['rows'][number];

export function isMet({ died, checks, inconclusive }: Row): boolean {
  return !inconclusive && died === 0 && checks.every(({ met }) => met);
}

function shownValue(target: Row['checks'][number]['target'], value: number): string {
  if (target === 'cacheHits') return `${measured(100 * value)} %`;
  return target.endsWith('Ms') ? measured(value) : valueText(target, value);
}

/** The targets with the figures that were held against them, and the verdict. */
export function judged(row: Row): string[] {
  const { checks, died, inconclusive } = row;
  // Every profile has the targets for the rate and the errors, so those are shown only if they were missed.
  const targets = checks
    .filter(({ target, met }) => !met || (target !== 'achieved' && target !== 'errorRate'))
    .flatMap(({ measured: value, ...check }) => {
      if (value === undefined) return [];
      const shown = shownValue(check.target, value);
      return `${targetText(check)}: ${check.met ? shown : `**${shown}**`}`;
    });
  const missed = died > 0 ? '**missed**: a run failed' : '**missed**';
  return [targets.join('; '), inconclusive ? '**inconclusive**' : isMet(row) ? 'met' : missed];
}

/** The profiles that `npm run slo` checks. */
export function readLevels(): Part[] {
  return (['gate', 'cluster', 'others'] as const).map((name) => readResult(name));
}

/** The profiles of `--stretch`, and `steady` on a replicated etcd. */
export function readGoals(): Part[] {
  return (['quorum', 'stretch'] as const).map((name) => readResult(name));
}

function labelOf({ name, members, workers = 1 }: Row): string {
  const setting = workers > 1 ? ` with \`--workers ${workers}\`` : '';
  return `\`${name}\`${members > 1 ? ` on ${members} members` : ''}${setting}`;
}

export function profiles(parts: readonly Part[]): string[] {
  const rows = parts.flatMap((part) => part.rows);
  // The CPU time of the processes that restart isn't measured.
  const cores = (row: Row): string =>
    row.name === 'rollout' ? '' : `${digits(row.cores)} / ${row.coresNeeded.toFixed(1)}`;
  const cells = (row: Row, of = row.figures): string[] => [
    labelOf(row),
    `${whole(row.rate)} / ${of ? count(of.achieved) : '–'}`,
    ...(of ? [times(of.p50Ms, of.p95Ms, of.p99Ms), cores(row)] : ['', '']),
    ...judged(row),
  ];
  const ceilings = rows.flatMap((row) =>
    row.ceiling ? `${times(row.ceiling.p50Ms, row.ceiling.p95Ms)} ms for ${labelOf(row)}` : [],
  );
  return [
    table(
      'profile | ops/s sent / completed | P50 / P95 / P99 ms of all ops | cores used / needed | target: measured | verdict',
      rows.map((row) => cells(row)),
    ),
    `${method(...parts)} Ceiling, P50 / P95 of one run: ${ceilings.join(', ')}.`,
  ];
}

export function direct(result = readResult('direct')): string[] {
  const [forwarded, routed] = result.rows.map(
    ({ cores, figures }) => `${digits(cores)} cores, with a P50 of ${times(figures!.p50Ms)} ms`,
  );
  return [
    `At ${whole(result.rows[0].rate)} ops/s, three slot owners use ${forwarded}. With direct routing, they use ${routed}. ${method(result)}`,
  ];
}
