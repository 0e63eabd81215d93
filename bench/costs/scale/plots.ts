/** Plots a dimension's latency and CPU usage over its axis. */
import { lineChart, type Series } from '../../../loadtest/report/charts.ts';
import type { Chart } from '../../../loadtest/report/report.ts';
import { productCores } from './fit.ts';
import type { Dimension, Sample } from './point.ts';

/** Where 0 is drawn on a logarithmic axis. */
const ZERO_ON_LOG = 0.5;

/** @param samples those of this dimension */
export function plotsOf({ name, title, axis }: Dimension, samples: readonly Sample[]): Chart[] {
  // A plot needs at least two different x values.
  if (new Set(samples.map(({ point }) => point.x)).size < 2) return [];
  const lines = (what: string, value: (sample: Sample) => number): Series[] =>
    [...new Set(samples.map(({ point }) => point.series))].map((series) => {
      const own = samples
        .filter(({ point }) => point.series === series)
        .toSorted((a, b) => a.point.x - b.point.x);
      const points = own.map(
        (one) => [Math.max(axis.isLog ? ZERO_ON_LOG : 0, one.point.x), value(one)] as const,
      );
      return { name: `${what}, ${series}`, points, dots: true, dashed: what === 'P95' };
    });
  const x = { label: axis.label, log: axis.isLog };
  const latency = [...lines('P50', ({ p50Ms }) => p50Ms), ...lines('P95', ({ p95Ms }) => p95Ms)];
  const cores = lines('cores', (sample) => productCores(sample.cores));
  return [
    {
      name: `${name}-latency`,
      svg: lineChart({ title: `${title}: latency`, x, y: { label: 'ms', log: true }, series: latency }),
      caption: 'From the intended send time: P50, and P95 dashed.',
    },
    {
      name: `${name}-cores`,
      svg: lineChart({ title: `${title}: CPU time`, x, y: { label: 'cores' }, series: cores }),
      caption: 'Holdfast and etcd together, without the load.',
    },
  ];
}
