/** The table that `compare` prints. */
import { aligned, digits } from '../../loadtest/report/text.ts';
import { median } from '../../loadtest/results/statistics.ts';
import { judgeFigure, type Series } from './schedule.ts';
import type { Pair } from './verdict.ts';

export function tableOf(all: readonly Series[], versions: Pair<string>): string {
  const lines = all.flatMap((series) =>
    series.figures.map((figure) => {
      const { ratio, low, high, verdict } = judgeFigure(series, figure);
      const medians = [0, 1].map((side) => median(series.runs.map((run) => run[side][figure.field])));
      const interval = high === Infinity ? 'too few runs' : `${digits(low)}–${digits(high)}`;
      const values = [...medians, ratio].map((value) => digits(value));
      return [series.name, String(series.runs.length), figure.title, ...values, interval, verdict];
    }),
  );
  return aligned([['row', 'runs', 'figure', ...versions, 'ratio', '95 % interval', 'verdict'], ...lines]);
}
