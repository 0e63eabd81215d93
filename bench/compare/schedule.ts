/** Decides which row runs next, and when to stop. */
import type { Figure, Observation } from './figures.ts';
import { judge, type Judgement, type Pair, RUNS_MIN } from './verdict.ts';

export interface Series {
  readonly name: string;
  readonly figures: readonly Figure[];
  readonly runs: Pair<Observation>[];
}

export interface Budget {
  readonly runsMax: number;
  /** Once this is true, rows get only the runs that a verdict needs. */
  readonly isLate: () => boolean;
}

export function judgeFigure({ runs }: Series, figure: Figure): Judgement {
  return judge(
    runs.map(([candidate, baseline]) => [candidate[figure.field], baseline[figure.field]]),
    figure,
  );
}

export function isSlower(series: Series): boolean {
  return series.figures.some((figure) => judgeFigure(series, figure).verdict === 'slower');
}

/** Rows take turns, so that one slow phase of the machine does not cover all runs of a row. */
export function nextToRun(all: readonly Series[], { runsMax, isLate }: Budget): Series | undefined {
  const limit = isLate() ? Math.min(runsMax, RUNS_MIN) : runsMax;
  const isOpen = (series: Series): boolean =>
    series.runs.length < limit &&
    !isSlower(series) &&
    series.figures.some((figure) => !judgeFigure(series, figure).isSettled);
  return all.filter(isOpen).sort((a, b) => a.runs.length - b.runs.length)[0];
}
