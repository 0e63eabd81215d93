/** Draws panels of the dashboards in deploy/grafana as SVG, from a running Prometheus and Holdfast. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { barChart, lineChart, type Series } from '../../loadtest/report/charts.ts';
import { ROOT } from '../../test/servers/holdfast.ts';

interface Titled {
  readonly title: string;
}

/** Lines over time. */
export interface Graph extends Titled {
  readonly type: 'timeseries';
  readonly fieldConfig: { readonly defaults: { readonly unit?: string } };
  readonly targets: readonly { readonly expr: string; readonly legendFormat: string }[];
}

/** Locks with figures, which Holdfast itself answers. */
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
  /** What stands for Grafana's `$__rate_interval`. */
  readonly window: string;
}

interface OpResponse {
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
/** Grafana's units as people read them. */
const UNITS: Readonly<Record<string, readonly [label: string, factor: number]>> = {
  ops: ['a second', 1],
  s: ['ms', 1_000],
  bytes: ['MiB', 1 / 2 ** 20],
  percentunit: ['%', 100],
};

/** Without the heat map, whose data is an hour. */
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

/** As bars of the first figure. */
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
    for (const { metric, values } of await ask(expr, span)) {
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

async function ask(
  query: string,
  { prometheus, from, to, window }: Span,
): Promise<NonNullable<OpResponse['data']>['result']> {
  const form = new URLSearchParams({
    query: query.replaceAll('$__rate_interval', window),
    start: String(from),
    end: String(to),
    step: String(Math.max(1, Math.round((to - from) / POINTS))),
  });
  const response = await fetch(`${prometheus}/api/v1/query_range`, { method: 'POST', body: form });
  const { data, error } = (await response.json()) as OpResponse;
  if (data === undefined) throw new Error(`${query}: ${error}`);
  return data.result;
}
