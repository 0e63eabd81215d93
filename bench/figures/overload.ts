/** The README's plot of rising load, and the table of floods. */
import { lineChart, type Series } from '../../loadtest/report/charts.ts';
import { digits, whole } from '../../loadtest/report/text.ts';
import type { FloodFigures } from '../costs/overload/flood.ts';
import { sum } from '../../loadtest/results/statistics.ts';
import type { Result } from './parts.ts';
import { machineText, source, table, times } from './text.ts';

export const PLOT = 'docs/figures/overload.svg';

const TITLE = 'Completed operations and latency against offered load';
const PANEL = { width: 460, height: 340 };
const FLOODS: Readonly<Record<string, string>> = {
  single: 'one process',
  owners: 'three processes',
  gateways: 'through two gateways',
  'busy-loop': 'gateways, beside a busy loop',
  kill: 'gateways, and a process with slots is killed',
  'one-op': '2,000 sockets, one op per frame',
  'one-op-busy-loop': '2,000 sockets, beside a busy loop',
  json: 'JSON frames',
  http: '1,000 HTTP connections',
};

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
  return [
    '**What happens under too much load?** Holdfast [delays and then rejects the heaviest callers](docs/operating/overload.md) and serves the others first. ' +
      `Here three processes get a rising load beside a small application. ${source(result)}`,
    `![${TITLE}](${PLOT})`,
  ];
}

export function overload(result: Result<'overload'>): string[] {
  const rows = result.rows.map(({ name, median: of, runs }) => [
    FLOODS[name] ?? name,
    ...[of.offered, of.completed, of.rejected].map((rate) => `${digits(rate / of.capacity)} ×`),
    times(of.appP50Ms, of.appP99Ms),
    // A median would hide a failure in one run.
    ...(['appErrors', 'appLost'] as const).map((count) => whole(sum(runs.map((run) => run[count])))),
    `× ${digits(of.memoryFactor)}`,
  ]);
  return [
    'This is what a cluster completes during a flood, as multiples of its capacity, and what a small application sees meanwhile:',
    table(
      "flood | offered | completed | rejected | application's P50 / P99 ms | its errors | its lost locks | memory",
      rows,
    ),
    'Unless a row says otherwise, three processes on one etcd member get binary frames of 64 ops. The capacity is what they complete just before, with a fixed number of open requests. ' +
      `The flood is then measured for ${result.seconds} s. Its driver bounds its open requests too, so it sends less than the offered rate if responses are slow, and sends no release for a rejected acquire. An HTTP connection has only one open request, so that flood waits in the driver instead of being rejected. ` +
      'The application uses the TypeScript client to keep some locks renewed and to acquire new ones. Memory is the largest growth of any process over its use at capacity.',
    `${machineText([result])} ${source(result)}`,
  ];
}
