/** The blocks that show the profiles of loadtest/slo.yaml beside their objectives. */
import { digits, whole } from '../../loadtest/report/text.ts';
import { targetName, targetText, valueText } from '../../loadtest/slo/words.ts';
import { readResult, type Result } from './parts.ts';
import { machineText, source, table, times } from './text.ts';

type Row = Result<'gate'>['rows'][number];

export function isMet({ died, checks, inconclusive }: Row): boolean {
  return !inconclusive && died === 0 && checks.every(({ met }) => met);
}

/** The objective and the verdict. A missed target has its value, which the table may not show. */
export function judged(row: Row): string[] {
  const { rate, checks, died, inconclusive } = row;
  const bounds = checks.filter(({ target }) => target.endsWith('Ms')).map(targetText);
  const missed = checks
    .filter(({ met, measured }) => !met && measured !== undefined)
    .map(
      ({ target, measured }) =>
        targetName(target) + (/^p\d/.test(target) ? '' : ` ${valueText(target, measured)}`),
    );
  const causes = [...(died > 0 ? ['a run failed'] : []), ...missed].join(', ');
  return [
    [`${whole(rate)}/s`, ...bounds].join(', ').replaceAll(' ms,', ','),
    inconclusive ? '**inconclusive**' : (isMet(row) ? 'met' : '**missed**') + (causes && `: ${causes}`),
  ];
}

export function readLevels(): Result<'gate'>[] {
  return (['gate', 'cluster', 'others', 'quorum', 'stretch'] as const).map((name) => readResult(name));
}

export function levels(): string[] {
  const parts = readLevels();
  const rows = parts.flatMap((part) => part.rows);
  const label = ({ name, members }: Row): string =>
    `\`${name}\`${members > 1 ? ` on ${members} members` : ''}`;
  // The CPU time of the processes that restart isn't measured.
  const cores = (row: Row): string => (row.name === 'rollout' ? '' : digits(row.cores));
  const cells = (row: Row, of = row.figures): string[] => [
    label(row),
    ...(of ? [whole(of.achieved), times(of.p50Ms, of.p95Ms, of.p99Ms), cores(row)] : ['', '', '']),
    ...judged(row),
  ];
  const ceilings = rows.flatMap((row) =>
    row.ceiling ? `${times(row.ceiling.p50Ms, row.ceiling.p95Ms)} ms for ${label(row)}` : [],
  );
  return [
    table(
      'profile | ops/s | P50 / P95 / P99 ms | cores | objective | verdict',
      rows.map((row) => cells(row)),
    ),
    `${machineText(parts)} ${source(...parts)} Ceiling, P50 / P95 of one run: ${ceilings.join(', ')}.`,
  ];
}
