/** The sections of the report: one for each dimension, and the model that is fitted to their points. */
import type { Section } from '../../../loadtest/report/report.ts';
import { check, fit } from './fit.ts';
import { medians } from './medians.ts';
import { modelPoints, type ModelPoint } from './observe.ts';
import { DEFAULT_LIMITS, planFor, reachableLimits } from '../../../src/cli/capacity/plan.ts';
import { plotsOf } from './plots.ts';
import type { Dimension, Sample } from './point.ts';
import type { Failure } from './runner.ts';
import { coefficientTable, errorTable, modelTable, planTable, tableOf } from './tables.ts';

/** The rates for which the report gives sizing examples. */
const EXAMPLES = [66_667, 600_000, 1_000_000, 10_000_000];
/** Fewer points cannot separate the costs. */
const MODEL_POINTS_MIN = 4;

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

export function sectionsOf(measured: Measured, dimensions: readonly Dimension[]): Section[] {
  const samples = medians(measured.samples);
  const sections = dimensions.flatMap((dimension): Section[] => {
    const own = samples.filter((sample) => sample.dimension === dimension.name);
    const { title: heading, about } = dimension;
    return own.length === 0
      ? []
      : [{ heading, about, tables: [tableOf(dimension, own)], charts: plotsOf(dimension, own) }];
  });
  const points = modelPoints(samples, measured.cores);
  if (points.length >= MODEL_POINTS_MIN) sections.push(...modelSections(points, measured.isQuick));
  const failures = measured.failures.map(({ dimension, point, run, reason }) => [
    dimension,
    point.x,
    point.series,
    run + 1,
    reason,
  ]);
  if (failures.length > 0)
    sections.push({
      heading: 'Not measured',
      tables: [[['dimension', 'point', '', 'run', 'why'], ...failures]],
    });
  return sections;
}

function modelSections(points: readonly ModelPoint[], isQuick: boolean): Section[] {
  const [costs, checked] = [fit(points), check(points)];
  const limits = reachableLimits(costs);
  const plans = EXAMPLES.map((rate) => planFor(costs, rate, limits));
  const about =
    `Fitted to ${points.length} points by non-negative least squares of the relative errors. ` +
    'Errors are medians, and "unseen" is predicted from all other points.';
  const model = {
    heading: 'The model',
    about,
    tables: [coefficientTable(costs), errorTable(checked), modelTable(checked)],
  };
  // A reader might mistake the sizing of a quick run for a real result.
  if (isQuick) return [model];
  return [
    model,
    {
      heading: 'Sizing, by the model',
      about: assumptions(limits).join(' '),
      tables: [planTable(plans, limits)],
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
