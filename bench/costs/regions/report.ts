/** Writes what was measured as JSON and Markdown. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Figure } from './scenario.ts';
import { median } from '../../report/statistics.ts';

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
export function markdown({ machine, runs, roundTrips, figures, failures }: Report): string {
  const distances = Object.entries(roundTrips).map(([key, ms]) => `${key} ${rounded(ms)} ms`);
  return [
    `${machine}. Runs per scenario: ${runs}. Round trips: ${distances.join(', ')}.`,
    '',
    '| what | target | median | worst | |',
    '| --- | --- | --- | --- | --- |',
    ...byWhat(figures).map(row),
    ...month(figures),
    ...failures.map((failure) => `\nFailed: ${failure}`),
    '',
  ].join('\n');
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

function row(all: readonly Figure[]): string {
  const [{ what, unit, max }] = all;
  const worst = all.at(-1)!.value;
  const shown = [median(all.map(({ value }) => value)), worst].map(rounded).join(' | ');
  if (max === Infinity) return `| ${what} (${unit}) | | ${shown} | |`;
  return `| ${what} | ≤ ${max} ${unit} | ${shown} | ${worst <= max ? 'met' : '**missed**'} |`;
}

/**
 * The time that clients of global locks lose per month, if every fault is as bad as the worst one measured.
 */
function month(figures: readonly Figure[]): string[] {
  const faults = byWhat(figures.filter(({ timesAMonth }) => timesAMonth !== undefined)).map((all) => {
    const { what, value, timesAMonth = 0 } = all.at(-1)!;
    return { what, value, timesAMonth, seconds: value * timesAMonth };
  });
  if (faults.length === 0) return [];
  const sum = faults.reduce((all, { seconds }) => all + seconds, 0);
  return [
    '',
    '| global names, clients outside a lost region | s per fault | faults per month (assumed) | s per month |',
    '| --- | --- | --- | --- |',
    ...faults.map(
      ({ what, value, timesAMonth, seconds }) =>
        `| ${what} | ${rounded(value)} | ${timesAMonth} | ${rounded(seconds)} |`,
    ),
    `| all, of ${LOST_SECONDS_MAX} s (99.99 %): ${sum <= LOST_SECONDS_MAX ? 'met' : '**missed**'} | | | ${rounded(sum)} |`,
  ];
}

export function write(folder: string, report: Report): void {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'regions.json'), JSON.stringify(report, undefined, 2));
  writeFileSync(join(folder, 'regions.md'), markdown(report));
}

function rounded(value: number): string {
  return Number(value.toPrecision(3)).toString();
}
