/** Measures variants in turns, so that a slow phase of the machine affects all of them. */
import { setImmediate } from 'node:timers/promises';
import { aligned, digits } from '../../loadtest/report/text.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { recordText } from '../../loadtest/report/report.ts';
import { mediansOf } from '../../loadtest/results/statistics.ts';
import { stealFromNow } from '../../loadtest/report/steal.ts';
import { variantsOf } from './versions.ts';

export type Metrics = Readonly<Record<string, number>>;

export interface Compared<M = Metrics> {
  readonly name: string;
  readonly median: M;
  readonly runs: readonly M[];
}

/**
 * Returns the runs of each variant. `run` counts from 0.
 *
 * @param order `mirrored` reverses every second turn, which also cancels a steady drift
 */
export async function interleave<V, R>(
  variants: readonly V[],
  runs: number,
  measure: (variant: V, run: number) => R | Promise<R>,
  order: 'fixed' | 'mirrored' = 'fixed',
): Promise<R[][]> {
  if (!Number.isInteger(runs) || runs < 0) throw new Error(`the runs must be a whole number, not ${runs}`);
  const results = variants.map((): R[] => []);
  const turn = [...variants.keys()];
  for (let run = 0; run < runs; run++) {
    for (const i of turn) results[i].push(await measure(variants[i], run));
    // Without a turn of the event loop, a synchronous scenario would ignore Ctrl-C.
    await setImmediate();
    if (order === 'mirrored') turn.reverse();
  }
  return results;
}

/** Interleaves the named variants, logs each run, and prints the medians. */
export async function compare<N extends string, M extends Metrics>(
  names: readonly N[],
  runs: number,
  measure: (name: N) => M | Promise<M>,
): Promise<Compared<M>[]> {
  const results = await interleave(names, runs, async (name, run) => {
    const steal = stealFromNow();
    const metrics = { ...(await measure(name)), steal: steal() };
    say(`run ${run + 1} of ${runs}, ${name}: ${recordText(metrics)}`);
    return metrics;
  });
  const rows = names.map((name, i) => summarize(name, results[i]));
  console.log(comparisonText(rows));
  return rows;
}

/** Like `compare`, for each name with each version of `--program`. */
export async function compareVersions<N extends string>(
  names: readonly N[],
  programs: string,
  runs: number,
  measure: (name: N, program: string) => Promise<Metrics>,
): Promise<Compared[]> {
  const variants = await variantsOf(names, programs);
  return compare(
    variants.map(({ label }) => label),
    runs,
    (label) => {
      const { name, program } = variants.find((variant) => variant.label === label)!;
      return measure(name, program);
    },
  );
}

export function summarize<M extends object>(name: string, runs: readonly M[]): Compared<M> {
  return { name, median: mediansOf(runs), runs };
}

/** A table of the medians, with their ratios to the first row. */
export function comparisonText(rows: readonly Compared[]): string {
  const [base] = rows;
  const metrics = Object.keys(base.median);
  const cell = (row: Compared, metric: string): string => {
    const ratio = row.median[metric] / base.median[metric];
    return (
      digits(row.median[metric]) +
      (row !== base && metric !== 'steal' && Number.isFinite(ratio) ? ` (${digits(ratio)} ×)` : '')
    );
  };
  return aligned([
    [`median of ${base.runs.length}`, ...metrics],
    ...rows.map((row) => [row.name, ...metrics.map((metric) => cell(row, metric))]),
  ]);
}
