/** Summarises the runs for printing: medians, Holdfast's lead over each alternative, and the targets. */
import { aligned as alignedBy, digits, whole } from '../../loadtest/report/text.ts';
import type { Measured } from './child.ts';
import type { Alternative } from './alternative.ts';
import type { AlternativeRuns } from './session.ts';
import { median } from '../report/statistics.ts';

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
  /** The CPU time of Holdfast's worker per op at saturation, in µs; NaN for other services. */
  readonly workerUs: number;
  /** Blocks that failed or got no response, over all runs. */
  readonly failed: number;
  /** Failure counts by message. */
  readonly failures: Readonly<Record<string, number>>;
  /** The reference's rate divided by this row's rate; undefined if the reference was not measured. */
  readonly ratio?: number;
  readonly target?: number;
}

/** Below this share of the common rate, the latencies are meaningless. */
const HELD = 0.95;
const NAN_MARK = '–';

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
  const rates = saturated.map((run) => run.opsPerSecond);
  const failures: Record<string, number> = {};
  let failed = 0;
  for (const run of [...saturated, ...paced]) {
    failed += run.withoutResponse;
    for (const [message, count] of Object.entries(run.failures)) {
      failures[message] = (failures[message] ?? 0) + count;
      failed += count;
    }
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
    achieved: of(paced, (run) => run.opsPerSecond / run.offeredPerSecond),
    pacedP50Ms: of(paced, (run) => run.latency.p50Ms),
    pacedP95Ms: of(paced, (run) => run.latency.p95Ms),
    cores: Object.fromEntries(labels.map((label) => [label, of(saturated, (run) => run.cores[label] ?? 0)])),
    workerUs: of(saturated, (run) => ((run.workerCores ?? NaN) * 1e6) / run.opsPerSecond),
    failed,
    failures,
    ...(peer.target === undefined ? {} : { target: peer.target }),
  };
}

/** A header row followed by data rows. */
export type Cells = readonly (readonly string[])[];

export function figureCells(rows: readonly Figures[], rate: number): Cells {
  const head = [
    ...['', 'lock ops/s', 'slowest–fastest run', 'Holdfast ÷ it', 'P50 ms', 'P95 ms', 'in flight'],
    ...[`P50 ms at ${rate}/s`, `P95 ms at ${rate}/s`, 'cores', 'failed'],
  ];
  return [head, ...rows.map((row) => figureRow(row, head.length))];
}

function figureRow(row: Figures, cells: number): string[] {
  if (row.missing !== undefined)
    return [row.name, 'NOT MEASURED', row.missing, ...Array.from({ length: cells - 3 }, () => '')];
  const isHeld = row.achieved >= HELD;
  const paced = (value: number): string =>
    isHeld || Number.isNaN(row.achieved) ? digits(value) : `not sustained (${percent(row.achieved)})`;
  const cores = Object.entries(row.cores).map(([label, used]) => `${label} ${used.toFixed(2)}`);
  return [
    row.name,
    whole(row.opsPerSecond),
    `${whole(row.slowest)}–${whole(row.fastest)}`,
    row.ratio === undefined ? NAN_MARK : `${digits(row.ratio)} ×`,
    digits(row.p50Ms),
    digits(row.p95Ms),
    String(row.inFlight),
    paced(row.pacedP50Ms),
    paced(row.pacedP95Ms),
    cores.join(', '),
    String(row.failed),
  ];
}

/** The guarantees of each alternative, in the configuration that was measured. */
export function guaranteeCells(alternatives: readonly Alternative[]): Cells {
  const head = [
    '',
    'on disk before the grant',
    'fencing token',
    'survives the loss of a node',
    'lock of a dead client ends by',
    'driven as',
  ];
  return [
    head,
    ...alternatives.map((peer) => [
      peer.name,
      peer.durable,
      peer.fencing,
      peer.nodeLoss,
      peer.expiry,
      peer.how,
    ]),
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

/**
 * Pads columns to their widest cell. The reason for a missing row is excluded, because it can be very long.
 */
export function aligned(cells: Cells): string {
  return alignedBy(cells, (row, column) => row[1] !== 'NOT MEASURED' || column <= 1);
}

function percent(part: number): string {
  return Number.isNaN(part) ? NAN_MARK : `${(part * 100).toFixed(0)} %`;
}
