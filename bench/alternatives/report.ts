/** The report of a comparison: one self-contained file with a chart, the tables and the machine. */
import { barChart } from '../../loadtest/report/charts.ts';
import { figure, page, pairs, paragraphs, table } from '../../loadtest/report/page.ts';
import { membersText, type Members } from '../system/etcd-members.ts';
import { NOT_COMPARED } from './list.ts';
import type { Alternative } from './alternative.ts';
import { figureCells, guaranteeCells, verdicts, type Cells, type Figures } from './table.ts';

/** The throughput of all measured alternatives, fastest first, on a logarithmic axis. */
export function throughputChart(
  rows: readonly Figures[],
  alternatives: readonly Alternative[],
  members: Members = 1,
): string {
  const durable = new Map(alternatives.map((peer) => [peer.key, peer.durable.startsWith('yes')]));
  const measured = rows.filter((row) => row.missing === undefined && row.opsPerSecond > 0);
  const lowest = Math.min(1_000, ...measured.map((row) => row.opsPerSecond));
  return barChart({
    title: `Lock ops/s at saturation, with ${membersText(members)}`,
    // Start the axis below the lowest value, or that bar would have no length.
    x: { label: 'lock ops/s (logarithmic)', log: true, min: 10 ** Math.floor(Math.log10(lowest / 2)) },
    bars: measured
      .toSorted((a, b) => b.opsPerSecond - a.opsPerSecond)
      .map((row) => ({
        name: row.name,
        value: row.opsPerSecond,
        note: durable.get(row.key) ? 'on disk first' : 'not on disk',
      })),
  });
}

/**
 * @param method a description of how the figures were measured
 * @param host names and values that describe the machine
 */
export function reportPage(
  rows: readonly Figures[],
  alternatives: readonly Alternative[],
  method: string,
  rate: number,
  host: readonly (readonly [string, string])[],
  members: Members = 1,
): string {
  const figures = figureCells(rows, rate);
  const missing = rows.filter((row) => row.missing !== undefined).map((row) => `${row.name}: ${row.missing}`);
  const absent = NOT_COMPARED.map(({ name, why }) => `${name}: ${why}`);
  const gaps = [...missing, ...absent].map((text) => `Not measured: ${text}.`);
  return page({
    title: 'Holdfast and other ways to take a lock',
    intro: method,
    sections: [
      {
        heading: 'Throughput',
        html: figure(
          throughputChart(rows, alternatives, members),
          'Medians of all runs. Each label says whether a lock is on disk before the client receives the grant.',
        ),
      },
      { heading: 'Saturated', html: html(columns(figures, [0, 1, 2, 3, 4, 5, 6])) },
      { heading: `At ${rate} ops/s`, html: html(columns(figures, [0, 7, 8])) },
      { heading: 'Cores while saturated', html: html(columns(figures, [0, 9, 10])) },
      { heading: 'Guarantees', html: html(guaranteeCells(alternatives)) },
      { heading: 'Targets', html: paragraphs([...verdicts(rows), ...gaps].join('\n\n')) },
      { heading: 'Machine', html: pairs(host) },
    ],
  });
}

/** Selects columns, because the full table is too wide for a page. */
function columns(cells: Cells, indexes: readonly number[]): Cells {
  return cells.map((row) => indexes.map((index) => row[index]));
}

function html([head, ...rows]: Cells): string {
  return table(head, rows);
}
