/** Draws panels of the dashboards in deploy/grafana as SVG, from a running Prometheus and Holdfast. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { barChart, lineChart, type Series } from '../../../../loadtest/report/charts.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';

interface Titled {
  readonly title: string;
}

/** Lines over time. */
export interface Graph extends Titled {
  readonly type: 'timeseries';
  readonly fieldConfig: { readonly defaults: { readonly unit?: string } };
  readonly targets: readonly { readonly expr: string; readonly legendFormat: string }[];
}

/** A table of locks, queried directly from Holdfast. */
export interface Table extends Titled {
  readonly type: 'table';
  readonly targets: readonly {
    readonly url: string;
    readonly columns: readonly { readonly selector: string; readonly text: string; readonly type: string }[];
  }[];
}

export interface Span {
  /** The URL of Prometheus. */
  readonly prometheus: string;
  /** Unix times in seconds. */
  readonly from: number;
  readonly to: number;
  /** The value of Grafana's `$__rate_interval`. */
  readonly window: string;
}

interface QueryResponse {
  readonly error?: string;
  readonly data?: {
    readonly result: readonly {
      readonly metric: Readonly<Record<string, string>>;
      readonly values: readonly (readonly [time: number, value: string])[];
    }[];
  };
}

const POINTS = 60;
const MINUTE = 60;
/** Maps Grafana's units to an axis label and a factor. */
const UNITS: Readonly<Record<string, readonly [label: string, factor: number]>> = {
  ops: ['per second', 1],
  s: ['ms', 1_000],
  bytes: ['MiB', 1 / 2 ** 20],
  percentunit: ['%', 100],
};

/** Omits the heat map, which needs an hour of data. */
export function readPanels(): (Graph | Table)[] {
  const folder = join(ROOT, 'deploy/grafana/dashboards');
  const boards = readdirSync(folder).map(
    (name) =>
      JSON.parse(readFileSync(join(folder, name), 'utf8')) as {
        panels: (Graph | Table | { type: 'heatmap' })[];
      },
  );
  return boards.flatMap(({ panels }) => panels.filter((panel) => panel.type !== 'heatmap'));
}

/** Draws the table's first numeric column as bars. */
export async function drawTable(
  { title, targets: [{ url, columns }] }: Table,
  service: string,
): Promise<string> {
  const { locks } = (await (await fetch(`${service}${url}`)).json()) as { locks: Record<string, unknown>[] };
  const { selector, text } = columns.find(({ type }) => type === 'number')!;
  const isTime = selector.endsWith('Ms');
  const bars = locks.map((lock) => ({
    name: String(lock['name']),
    value: Number(lock[selector]) / (isTime ? 1_000 : 1),
  }));
  return barChart({ title, x: { label: isTime ? `${text}, s` : text }, bars });
}

export async function drawGraph({ title, fieldConfig, targets }: Graph, span: Span): Promise<string> {
  const unit = fieldConfig.defaults.unit ?? '';
  const [label, factor] = UNITS[unit] ?? [/^suffix: ?(.*)$/.exec(unit)?.[1] ?? 'number', 1];
  const series: Series[] = [];
  for (const { expr, legendFormat } of targets) {
    for (const { metric, values } of await queryRange(expr, span)) {
      const name = legendFormat.replaceAll(/\{\{(\w+)\}\}/g, (_, key: string) => metric[key] ?? '');
      const points = values.map(
        ([time, value]) => [(time - span.from) / MINUTE, Number(value) * factor] as const,
      );
      series.push({ name, points });
    }
  }
  // A chart of one line has no legend.
  const only = series.length === 1 && series[0].name !== '' ? `: ${series[0].name}` : '';
  const x = { label: 'minutes', min: 0, max: (span.to - span.from) / MINUTE };
  return lineChart({ title: `${title}${only}`, x, y: { label }, series, height: 300 });
}

async function queryRange(
  query: string,
  { prometheus, from, to, window }: Span,
): Promise<NonNullable<QueryResponse['data']>['result']> {
  const form = new URLSearchParams({
    query: query.replaceAll('$__rate_interval', window),
    start: String(from),
    end: String(to),
    step: String(Math.max(1, Math.round((to - from) / POINTS))),
  });
  const response = await fetch(`${prometheus}/api/v1/query_range`, { method: 'POST', body: form });
  const { data, error } = (await response.json()) as QueryResponse;
  if (data === undefined) throw new Error(`${query}: ${error}`);
  return data.result;
}
