/** The report of the regions. */
import type { Figure } from './scenario.ts';
import type { Section } from '../../../loadtest/report/report.ts';
import { median, sum } from '../../../loadtest/results/statistics.ts';

export interface Report {
  readonly at: string;
  readonly machine: string;
  readonly runs: number;
  /** The measured round trips between regions, in ms. */
  readonly roundTrips: Readonly<Record<string, number>>;
  readonly figures: readonly Figure[];
  /** The scenarios that failed, with the reasons. */
  readonly failures: readonly string[];
}

/** 99.99 % of 30 days. */
const LOST_SECONDS_MAX = 259;

/** One row per figure, with the median and the worst run. The worst run decides the verdict. */
export function sectionsOf({ machine, runs, roundTrips, figures, failures }: Report): Section[] {
  const distances = Object.entries(roundTrips).map(([key, ms]) => `${key} ${rounded(ms)} ms`);
  const method = `${machine}. Runs per scenario: ${runs}. Round trips: ${distances.join(', ')}.`;
  const about = [method, ...failures.map((failure) => `Failed: ${failure}`)].join('\n\n');
  const targets = [['what', 'target', 'median', 'worst', ''], ...byWhat(figures).map(row)];
  return [{ heading: 'Three regions', about, tables: [targets, ...month(figures)] }];
}

/** Groups the figures of all runs, best first. */
function byWhat(figures: readonly Figure[]): Figure[][] {
  const rows = new Map<string, Figure[]>();
  for (const figure of figures) {
    const key = figure.what.replace(/^\d+ claims/, 'claims');
    rows.set(key, [...(rows.get(key) ?? []), figure]);
  }
  return [...rows.values()].map((all) => all.sort((a, b) => a.value - b.value));
}

function row(all: readonly Figure[]): string[] {
  const [{ what, unit, max }] = all;
  const worst = all.at(-1)!.value;
  const shown = [median(all.map(({ value }) => value)), worst].map(rounded);
  if (max === Infinity) return [`${what} (${unit})`, '', ...shown, ''];
  return [what, `≤ ${max} ${unit}`, ...shown, worst <= max ? 'met' : '**missed**'];
}

/**
 * The time that clients of global locks lose per month, if every fault is as bad as the worst one measured.
 */
function month(figures: readonly Figure[]): string[][][] {
  const worst = byWhat(figures.filter(({ timesAMonth }) => timesAMonth !== undefined)).map((all) =>
    all.at(-1)!,
  );
  if (worst.length === 0) return [];
  const lost = worst.map(({ value, timesAMonth }) => value * timesAMonth!);
  const verdict = sum(lost) <= LOST_SECONDS_MAX ? 'met' : '**missed**';
  const table = [
    [
      'global names, clients outside a lost region',
      's per fault',
      'faults per month (assumed)',
      's per month',
    ],
    ...worst.map(({ what, value, timesAMonth }, i) => [what, ...[value, timesAMonth!, lost[i]].map(rounded)]),
    [`all, of ${LOST_SECONDS_MAX} s (99.99 %): ${verdict}`, '', '', rounded(sum(lost))],
  ];
  return [table];
}

function rounded(value: number): string {
  return Number(value.toPrecision(3)).toString();
}
