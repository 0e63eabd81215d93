/** The plot of rising load. */
import { posix } from 'node:path';
import { lineChart, type Series } from '../../loadtest/report/charts.ts';
import type { FloodFigures } from '../costs/overload/flood.ts';
import type { Result } from './parts.ts';
import { source } from './text.ts';

export const PLOT = 'docs/figures/overload.svg';

const TITLE = 'Completed operations and latency against offered load';
const PANEL = { width: 460, height: 340 };

export function plot({ rows }: Result<'curve'>): string {
  const series = (name: string, metric: keyof FloodFigures): Series => ({
    name,
    points: rows
      // A latency of 0 means that no op which was due in the measured time got a response.
      .filter(({ median }) => !metric.endsWith('Ms') || median[metric] > 0)
      .map(({ median }) => [median.offered, median[metric]]),
    dots: true,
  });
  const shared = {
    ...PANEL,
    x: { label: 'offered ops/s', min: 0 },
    marks: [{ axis: 'x', at: rows[0].median.capacity, label: 'capacity' }] as const,
  };
  const throughput = lineChart({
    ...shared,
    title: 'Throughput',
    y: { label: 'ops/s' },
    series: [series('completed', 'completed'), series('rejected', 'rejected')],
  });
  const latency = lineChart({
    ...shared,
    title: 'Latency',
    y: { label: 'ms', log: true },
    series: [
      series('load P50', 'p50Ms'),
      series('application P50', 'appP50Ms'),
      series('application P99', 'appP99Ms'),
    ],
  });
  const { width, height } = PANEL;
  return (
    `<svg xmlns="http://www.w3.org/2000/svg" width="${2 * width}" height="${height}" viewBox="0 0 ${2 * width} ${height}">` +
    `<title>${TITLE}</title>${throughput}<g transform="translate(${width})">${latency}</g></svg>\n`
  );
}

export function curve(result: Result<'curve'>): string[] {
  return [`![${TITLE}](${posix.relative('docs/reference', PLOT)})`, source(result)];
}
