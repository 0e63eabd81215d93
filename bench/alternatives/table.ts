/** Summarises the runs for printing: medians, Holdfast's lead over each alternative, and the targets. */
import { digits, whole } from '../../loadtest/report/text.ts';
import type { Measured } from './child.ts';
import type { AlternativeRuns } from './session.ts';
import type { Table } from '../../loadtest/report/report.ts';
import { median, sum } from '../../loadtest/results/statistics.ts';

/** One row of the table. Each number is the median over the runs. */
export interface Figures {
  readonly key: string;
  readonly name: string;
  /** Why there are no figures. */
  readonly missing?: string;
  readonly runs: number;
  /** At saturation: the names in flight, lock ops/s (median, slowest and fastest run), and latency. */
  readonly inFlight: number;
  readonly opsPerSecond: number;
  readonly slowest: number;
  readonly fastest: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  /** At the common rate: the share that was achieved, and the latency from the intended send time. */
  readonly achieved: number;
  readonly pacedP50Ms: number;
  readonly pacedP95Ms: number;
  /** Cores used at saturation, by process. */
  readonly cores: Readonly<Record<string, number>>;
  /** Requests that failed or got no response, over all runs. */
  readonly failed: number;
  /** Failure counts by message. */
  readonly failures: Readonly<Record<string, number>>;
  /** The reference's rate divided by this row's rate; undefined if the reference was not measured. */
  readonly ratio?: number;
  readonly target?: number;
}

/** Below this share of the common rate, the latencies are meaningless. */
const HELD = 0.95;

/** Rows in the order of `all`; `reference` is the key that the others are compared with. */
export function figuresOf(all: readonly AlternativeRuns[], reference: string): Figures[] {
  const rows = all.map(summarize);
  const base = rows.find((row) => row.key === reference && row.missing === undefined);
  if (base === undefined) return rows;
  return rows.map((row) =>
    row.missing === undefined ? { ...row, ratio: base.opsPerSecond / row.opsPerSecond } : row,
  );
}

function summarize({ peer, concurrency = NaN, saturated, paced, missing }: AlternativeRuns): Figures {
  const of = (runs: readonly Measured[], get: (run: Measured) => number): number => median(runs.map(get));
  const rates = saturated.map((run) => run.achieved);
  const failures: Record<string, number> = {};
  for (const { errors, withoutResponse, cut, unsent, safety } of [...saturated, ...paced]) {
    // An acquire that Holdfast rejects as overloaded is neither an op nor a failure.
    const { overloaded: _, ...others } = errors;
    const counts = {
      ...others,
      withoutResponse,
      cut,
      unsent,
      unsafe: safety.twoHolders + safety.fallingFences,
    };
    for (const [what, count] of Object.entries(counts))
      if (count > 0) failures[what] = (failures[what] ?? 0) + count;
  }
  const labels = Object.keys(saturated[0]?.cores ?? {});
  return {
    key: peer.key,
    name: peer.name,
    ...(missing === undefined ? {} : { missing }),
    runs: saturated.length,
    inFlight: concurrency * peer.locksPerBlock,
    opsPerSecond: median(rates),
    slowest: rates.length === 0 ? NaN : Math.min(...rates),
    fastest: rates.length === 0 ? NaN : Math.max(...rates),
    p50Ms: of(saturated, (run) => run.latency.p50Ms),
    p95Ms: of(saturated, (run) => run.latency.p95Ms),
    achieved: of(paced, (run) => run.achieved / run.offered),
    pacedP50Ms: of(paced, (run) => run.latency.p50Ms),
    pacedP95Ms: of(paced, (run) => run.latency.p95Ms),
    cores: Object.fromEntries(labels.map((label) => [label, of(saturated, (run) => run.cores[label] ?? 0)])),
    failed: sum(Object.values(failures)),
    failures,
    ...(peer.target === undefined ? {} : { target: peer.target }),
  };
}

/** The rows that were measured: at saturation, and at the common rate if that was measured. */
export function figureTables(all: readonly Figures[], rate: number): Table[] {
  const rows = all.filter(({ missing }) => missing === undefined);
  const saturated = rows.map((row) => [
    ...[row.name, whole(row.opsPerSecond), `${whole(row.slowest)}–${whole(row.fastest)}`],
    row.ratio === undefined ? '–' : `${digits(row.ratio)} ×`,
    ...[digits(row.p50Ms), digits(row.p95Ms), row.inFlight, row.failed],
    Object.entries(row.cores)
      .map(([label, used]) => `${label} ${used.toFixed(2)}`)
      .join(', '),
  ]);
  const paced = rows
    .filter(({ achieved }) => !Number.isNaN(achieved))
    .map(({ name, achieved, pacedP50Ms, pacedP95Ms }) => {
      const times = achieved >= HELD ? [pacedP50Ms, pacedP95Ms].map(digits) : ['not sustained', ''];
      return [name, `${whole(100 * achieved)} %`, ...times];
    });
  const head = [
    'lock ops/s',
    'slowest–fastest run',
    'Holdfast ÷ it',
    'P50 ms',
    'P95 ms',
    'in flight',
    'failed',
  ];
  return [
    [['saturated', ...head, 'cores'], ...saturated],
    ...(paced.length === 0 ? [] : [[[`at ${rate} ops/s`, 'achieved', 'P50 ms', 'P95 ms'], ...paced]]),
  ];
}

/** One line for each target, met or missed. */
export function verdicts(rows: readonly Figures[]): string[] {
  return rows.flatMap((row) => {
    if (row.target === undefined) return [];
    const wanted = row.target === 1 ? `ahead of ${row.name}` : `≥ ${row.target} × ${row.name}`;
    if (row.ratio === undefined) return [`not judged  ${wanted}`];
    const met = row.target === 1 ? row.ratio > 1 : row.ratio >= row.target;
    return [`${met ? 'met   ' : 'MISSED'}  ${wanted}: ${digits(row.ratio)} ×`];
  });
}

/** Returns the exit code. With `isComplete`, an alternative that could not be measured is also a failure. */
export function exitCodeOf(rows: readonly Figures[], isComplete: boolean): number {
  if (rows.some((row) => row.failed > 0)) return 1;
  return isComplete && rows.some((row) => row.missing !== undefined) ? 1 : 0;
}
