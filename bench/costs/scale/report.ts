/** Writes the results as JSON, SVGs and one self-contained page, or prints them as text or Markdown. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { figure, page, pairs, paragraphs, table } from '../../../loadtest/report/page.ts';
import { check, fit, type Checked } from './fit.ts';
import { medians } from './medians.ts';
import { modelPoints, type ModelPoint } from './measure/observe.ts';
import { DEFAULT_LIMITS, planFor, reachableLimits } from '../../../src/cli/capacity/plan.ts';
import { modelPlots, plotsOf, type Plot } from './plots.ts';
import type { Dimension, Sample } from './point.ts';
import type { Failure } from './runner.ts';
import {
  coefficientTable,
  errorTable,
  markdown,
  modelTable,
  planTable,
  tableOf,
  text,
  type Table,
} from './tables.ts';

/** The rates for which the report gives sizing examples. */
const EXAMPLES = [66_667, 600_000, 1_000_000, 10_000_000];
/** Fewer points cannot separate the costs. */
const MODEL_POINTS_MIN = 4;
const SIZING = 'Sizing, by the model';

/** The saved results of a run, to which the model can be fitted again later. */
export interface Measured {
  readonly at: string;
  readonly machine: readonly (readonly [string, string])[];
  readonly cores: number;
  readonly seconds: number;
  readonly runs: number;
  /** A smoke test, whose figures are meaningless. */
  readonly isQuick: boolean;
  readonly samples: readonly Sample[];
  readonly failures: readonly Failure[];
}

export interface Section {
  readonly heading: string;
  readonly about: string;
  readonly table: Table;
  readonly plots: readonly Plot[];
}

export function sectionsOf(measured: Measured, dimensions: readonly Dimension[]): Section[] {
  const samples = medians(measured.samples);
  const sections = dimensions
    .filter(({ name }) => samples.some(({ dimension }) => dimension === name))
    .map((dimension): Section => ({
      heading: dimension.title,
      about: dimension.about,
      table: tableOf(dimension, samples),
      plots: plotsOf(dimension, samples),
    }));
  const points = modelPoints(samples, measured.cores);
  if (points.length < MODEL_POINTS_MIN) return sections;
  const all = modelSections(points);
  // Omit the sizing from a quick run, because a reader might mistake it for a real result.
  return [...sections, ...(measured.isQuick ? all.filter(({ heading }) => heading !== SIZING) : all)];
}

function modelSections(points: readonly ModelPoint[]): Section[] {
  const costs = fit(points);
  const checked: Checked<ModelPoint>[] = check(points);
  const limits = reachableLimits(costs);
  const plans = EXAMPLES.map((rate) => planFor(costs, rate, limits));
  return [
    {
      heading: 'The model: costs',
      about: `fitted to ${points.length} points by non-negative least squares of the relative errors`,
      table: coefficientTable(costs),
      plots: [],
    },
    {
      heading: 'The model: errors',
      about: 'medians of the relative errors; "unseen" is predicted from all other points',
      table: errorTable(checked),
      plots: [],
    },
    {
      heading: 'The model against what was measured',
      about: '"unseen" is predicted from all other points',
      table: modelTable(checked),
      plots: modelPlots(checked),
    },
    {
      heading: SIZING,
      about: assumptions(limits).join(' '),
      table: planTable(plans, limits),
      plots: [],
    },
  ];
}

/** The assumptions of a plan, one sentence each. */
export function assumptions(limits = DEFAULT_LIMITS): string[] {
  const percent = (part: number): string => `${(100 * part).toFixed(0)} %`;
  return [
    'Extrapolated from one small machine that also ran etcd and the load; no plan of several machines was measured.',
    `Main threads and workers are used up to ${percent(limits.threadUtilization)} of a core each.`,
    `An etcd member has ${limits.memberCores} cores, used up to ${percent(limits.memberUtilization)}; its costs grow with the work and not with the cores.`,
    `A shard has ${limits.membersPerShard} members, each of which costs what the single one that was measured costs.`,
    `A member's disk syncs up to ${limits.diskBytesPerSecond / 1e6} MB/s of journal at ${limits.bytesPerOp} bytes per op (assumed, not measured here).`,
    `Frames of ${limits.opsPerFrame} ops, names that any process may own, ${limits.distanceMs} ms added to the round trip to etcd, P50 up to ${limits.p50Ms} ms.`,
    `At least ${limits.processesMin} owners, and several clusters only if the largest supported one is too small.`,
  ];
}

/** Formats the sections for the terminal or as Markdown. */
export function printed(sections: readonly Section[], isMarkdown: boolean): string {
  return sections
    .map(({ heading, about, table: of }) =>
      isMarkdown ? `### ${heading}\n\n${about}\n\n${markdown(of)}\n` : `${heading}: ${about}\n${text(of)}\n`,
    )
    .join('\n');
}

/** @returns the page's path */
export function writeReport(measured: Measured, sections: readonly Section[], folder: string): string {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'scale.json'), JSON.stringify(measured, null, 1));
  for (const { name, svg } of sections.flatMap(({ plots }) => plots)) {
    writeFileSync(join(folder, `${name}.svg`), svg);
  }
  const intro =
    (measured.isQuick ? 'This is a smoke test, so the figures are meaningless. ' : '') +
    `${measured.runs} run(s) of ${measured.seconds} s per point, medians; real etcd with fsync, ` +
    'open model: latency counts from the intended send time. The servers and the load share one machine.';
  const html = page({
    title: 'Holdfast: the cost of scale',
    intro,
    sections: [
      ...sections.map(({ heading, about, table: of, plots }) => ({
        heading,
        html: [
          paragraphs(about),
          ...plots.map(({ svg, caption }) => figure(svg, caption)),
          table(of.head, of.rows),
        ].join('\n'),
      })),
      ...failureSection(measured.failures),
      { heading: 'The machine', html: pairs(measured.machine) },
    ],
  });
  const path = join(folder, 'scale.html');
  writeFileSync(path, html);
  return path;
}

function failureSection(failures: readonly Failure[]): { heading: string; html: string }[] {
  if (failures.length === 0) return [];
  const rows = failures.map(({ dimension, point, run, reason }) => {
    return [dimension, String(point.x), point.series, String(run + 1), reason];
  });
  return [{ heading: 'Not measured', html: table(['dimension', 'point', '', 'run', 'why'], rows) }];
}
