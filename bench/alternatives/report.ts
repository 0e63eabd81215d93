/** The sections of the comparison's report. */
import { barChart } from '../../loadtest/report/charts.ts';
import type { Section } from '../../loadtest/report/report.ts';
import { membersText, type Members } from '../../loadtest/slo/members.ts';
import type { Alternative } from './alternative.ts';
import { NOT_COMPARED } from './list.ts';
import { figureTables, guaranteeTable, verdicts, type Figures } from './table.ts';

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

export function sectionsOf(
  rows: readonly Figures[],
  alternatives: readonly Alternative[],
  rate: number,
  members: Members = 1,
): Section[] {
  const svg = throughputChart(rows, alternatives, members);
  const caption =
    'Medians of all runs. Each label says whether a lock is on disk before the client receives the grant.';
  const findings = [
    ...verdicts(rows),
    ...rows.flatMap(({ name, missing }) =>
      missing === undefined ? [] : `!! NOT MEASURED: ${name}: ${missing}`,
    ),
    ...rows.flatMap((row) =>
      row.failed > 0 ? `!! FAILED: ${row.name}: ${JSON.stringify(row.failures)}` : [],
    ),
    ...NOT_COMPARED.map(({ name, why }) => `!! NOT COMPARED: ${name}: ${why}`),
  ];
  return [
    { heading: 'Results', tables: figureTables(rows, rate), charts: [{ name: 'peers', svg, caption }] },
    { heading: 'Guarantees', tables: [guaranteeTable(alternatives)] },
    { heading: 'Targets', about: findings.join('\n\n') },
  ];
}
