/** The sections of the comparison's report. */
import { barChart } from '../../loadtest/report/charts.ts';
import type { Section } from '../../loadtest/report/report.ts';
import { membersText, type Members } from '../../loadtest/slo/members.ts';
import { figureTables, verdicts, type Figures } from './table.ts';

/** The throughput of all measured alternatives, fastest first, on a logarithmic axis. */
export function throughputChart(rows: readonly Figures[], members: Members = 1): string {
  const measured = rows.filter((row) => row.missing === undefined && row.opsPerSecond > 0);
  const lowest = Math.min(1_000, ...measured.map((row) => row.opsPerSecond));
  return barChart({
    title: `Lock ops/s at saturation, with ${membersText(members)}`,
    // Start the axis below the lowest value, or that bar would have no length.
    x: { label: 'lock ops/s (logarithmic)', log: true, min: 10 ** Math.floor(Math.log10(lowest / 2)) },
    bars: measured
      .toSorted((a, b) => b.opsPerSecond - a.opsPerSecond)
      .map((row) => ({ name: row.name, value: row.opsPerSecond })),
  });
}

export function sectionsOf(rows: readonly Figures[], rate: number, members: Members = 1): Section[] {
  const svg = throughputChart(rows, members);
  const caption = 'Medians of all runs. Every service syncs to disk before it grants a lock.';
  const findings = [
    ...verdicts(rows),
    ...rows.flatMap(({ name, missing }) =>
      missing === undefined ? [] : `!! NOT MEASURED: ${name}: ${missing}`,
    ),
    ...rows.flatMap((row) =>
      row.failed > 0 ? `!! FAILED: ${row.name}: ${JSON.stringify(row.failures)}` : [],
    ),
  ];
  return [
    { heading: 'Results', tables: figureTables(rows, rate), charts: [{ name: 'peers', svg, caption }] },
    { heading: 'Targets', about: findings.join('\n\n') },
  ];
}
