/** The charts of the report. */
import { coresOf } from './cores.ts';
import {
  barChart,
  lineChart,
  percentileChart,
  stackedBarChart,
  type Bar,
  type Mark,
  type Series,
} from '../report/charts.ts';
import { JsHistogram } from 'hdr-histogram-js';
import { addUp, type Latency, mergeLatencies } from '../results/latency.ts';
import type { LoadResult } from '../results/result.ts';
import {
  isMeasured,
  type CeilingMeasurement,
  type Footprint,
  type Measurement,
  type ProfileRuns,
} from './records.ts';
import { targetText } from './words.ts';
import type { Chart } from '../report/report.ts';
import { median } from '../results/statistics.ts';
import { whole } from '../report/text.ts';

/** Points of a percentile plot per nine (90 %, 99 %, 99.9 %, ...). */
const POINTS_A_NINE = 12;
/** A percentile is plotted only if at least this many ops lie beyond it. */
const OPS_BEYOND_MIN = 10;
/** Histogram columns per factor of ten in latency. */
const COLUMNS_A_DECADE = 25;
const PARTS = [
  'Holdfast: main thread',
  'Holdfast: worker',
  'Holdfast: other threads',
  'etcd',
  'Redis',
  'load',
];

/** @param cores the machine's number of cores */
export function profileFigures(found: ProfileRuns, cores: number): Chart[] {
  const runs = found.runs.filter(isMeasured);
  // Plots over time show one run, and a pause is what their reader looks for.
  const worst = worstOf(runs);
  if (worst === undefined) return [];
  const { name } = found.profile;
  const of = runs.length === 1 ? '' : ` of ${runs.length} runs`;
  const shown = runs.length === 1 ? '' : ` of run ${worst.run}, which has the highest P95`;
  return [
    {
      name: `figures/${name}-percentiles`,
      svg: percentiles(found, runs),
      caption: `All ops${of}, from the intended send time.`,
    },
    {
      name: `figures/${name}-histogram`,
      svg: histogram(found, runs),
      caption: `All ops${of}, on a logarithmic scale.`,
    },
    { name: `figures/${name}-throughput`, svg: throughput(found, worst), caption: `Each second${shown}.` },
    {
      name: `figures/${name}-latency`,
      svg: latency(found, worst),
      caption: `Responses received in each second${shown}.`,
    },
    ...(worst.footprint === undefined
      ? []
      : [
          {
            name: `figures/${name}-cpu`,
            svg: processors(`CPU time by process: ${name}`, rowsOfCpu(found), cores),
            caption: `${of === '' ? '' : `Medians${of}. `}"Worker" is Holdfast's busiest thread other than the main thread.`,
          },
        ]),
  ];
}

/** The charts that compare all profiles. */
export function overviewFigures(profiles: readonly ProfileRuns[], cores: number): Chart[] {
  const measured = profiles.filter(({ runs }) => runs.some(isMeasured));
  if (measured.length === 0) return [];
  const series = measured.map(({ profile, runs }) => ({
    name: `${profile.name}, ${whole(profile.rate)}/s`,
    points: pooledPercentiles(runs.filter(isMeasured).map(({ result }) => result.latency)),
  }));
  const rows = measured.map((found) => ({ ...rowsOfCpu(found)[0], name: found.profile.name }));
  const latencies = [
    {
      name: 'figures/percentiles',
      svg: percentileChart({ title: 'Latency by percentile', y: { label: 'latency, ms' }, series }),
      caption: 'All ops of all runs, from the intended send time.',
    },
    {
      name: 'figures/p95',
      svg: barChart({
        title: 'P95 of each profile',
        x: { label: 'latency, ms' },
        bars: measured.map(p95Bar),
      }),
      caption: 'All ops of all runs, from the intended send time.',
    },
  ];
  if (!measured.some(({ runs }) => runs.find(isMeasured)?.footprint)) return latencies;
  return [
    ...latencies,
    {
      name: 'figures/cpu',
      svg: processors('CPU time by process', rows, cores),
      caption: 'Medians of the runs. "Worker" is the busiest Holdfast thread other than the main thread.',
    },
    {
      name: 'figures/footprint',
      svg: footprint(profiles),
      caption: 'At the end of each run, in chronological order.',
    },
  ];
}

function worstOf(runs: readonly Measurement[]): Measurement | undefined {
  return runs.toSorted((a, b) => b.result.latency.p95Ms - a.result.latency.p95Ms)[0];
}

function p95Bar({ profile, runs }: ProfileRuns): Bar {
  const value = mergeLatencies(runs.filter(isMeasured).map(({ result }) => result.latency)).p95Ms;
  const bound = profile.targets.p95Ms;
  return {
    name: `${profile.name}, ${whole(profile.rate)} ops/s`,
    value,
    ...(bound === undefined ? {} : { note: `target ≤ ${bound} ms` }),
  };
}

function percentiles(found: ProfileRuns, runs: readonly Measurement[]): string {
  const ceilings = found.ceilings.filter(isMeasured);
  const series: Series[] = [
    { name: 'Holdfast', points: pooledPercentiles(runs.map(({ result }) => result.latency)) },
  ];
  if (ceilings.length > 0) {
    const points = pooledPercentiles(ceilings.map(({ result }) => result.latency));
    series.push({ name: 'the bare ceiling at the same rate', points });
  }
  if (runs.length > 1) {
    const points = pooledPercentiles([worstOf(runs)!.result.latency]);
    series.push({ name: `Holdfast, the run with the highest P95`, points, dashed: true });
  }
  return percentileChart({
    title: `Latency by percentile: ${titleOf(found)}`,
    y: { label: 'latency, ms' },
    series,
    marks: latencyMarks(found),
  });
}

/** The curve of all these ops together, which passes through the judged P50, P95 and P99. */
export function pooledPercentiles(latencies: readonly Latency[]): [number, number][] {
  const all = addUp(latencies.map(({ histogram }) => histogram));
  const points: [number, number][] = [];
  for (let i = 0; ; i++) {
    const beyond = 10 ** (-i / POINTS_A_NINE);
    if (all.totalCount === 0 || (i > 0 && beyond * all.totalCount < OPS_BEYOND_MIN)) return points;
    const percentile = 100 * (1 - beyond);
    points.push([percentile, all.getValueAtPercentile(percentile) / 1000]);
  }
}

function histogram(found: ProfileRuns, runs: readonly Measurement[]): string {
  const ceilings = found.ceilings.filter(isMeasured).map(({ result }) => result.latency);
  return lineChart({
    title: `Latency histogram: ${titleOf(found)}`,
    x: { label: 'latency, ms', log: true },
    y: { label: '% of ops' },
    series: [
      { name: 'Holdfast', points: columnsOf(runs.map(({ result }) => result.latency)), filled: true },
      ...(ceilings.length === 0
        ? []
        : [{ name: 'the bare ceiling at the same rate', points: columnsOf(ceilings), filled: true }]),
    ],
  });
}

/**
 * Returns [start of the column in ms, percentage of all ops in it]. A final column of 0 closes the outline.
 */
function columnsOf(latencies: readonly Latency[]): [number, number][] {
  const all = addUp(latencies.map((latency) => latency.histogram));
  if (!(all instanceof JsHistogram) || all.totalCount === 0) return [];
  const counts: number[] = [];
  for (let i = 0; i < all.countsArrayLength; i++) {
    const count = all.getCountAtIndex(i);
    if (count === 0) continue;
    const column = Math.floor(Math.log10(Math.max(1, all.valueFromIndex(i))) * COLUMNS_A_DECADE);
    counts[column] = (counts[column] ?? 0) + count;
  }
  const first = counts.findIndex((count) => count > 0);
  const beginsAt = (column: number): number => 10 ** (column / COLUMNS_A_DECADE) / 1000;
  return Array.from({ length: counts.length - first + 1 }, (_, i) => [
    beginsAt(first + i),
    (100 * (counts[first + i] ?? 0)) / all.totalCount,
  ]);
}

function throughput(found: ProfileRuns, { result }: Measurement): string {
  const each = secondsOf(result);
  const rate = (of: 'sent' | 'answered'): [number, number][] =>
    each.map((second) => [second.atSeconds, second[of] / second.lasted]);
  const failed = each.map((second): [number, number] => [second.atSeconds, second.errors / second.lasted]);
  return lineChart({
    title: `Throughput: ${titleOf(found)}`,
    x: { label: 'measured time, s', min: 0 },
    y: { label: 'ops/s' },
    series: [
      { name: 'sent', points: rate('sent'), dashed: true },
      { name: 'expected responses', points: rate('answered') },
      { name: 'errors', points: failed },
    ],
  });
}

/** The seconds of the measured time with their durations. The last one may be shorter. */
function secondsOf({ timeline }: LoadResult) {
  const measured = timeline.filter(({ atSeconds }) => atSeconds > 0);
  return measured.map((second, i) => ({
    ...second,
    lasted: second.atSeconds - (measured[i - 1]?.atSeconds ?? 0),
  }));
}

function latency(found: ProfileRuns, { result }: Measurement): string {
  const each = secondsOf(result).filter(({ answered: responded }) => responded > 0);
  const line = (name: string, of: 'p50Ms' | 'p95Ms' | 'p99Ms' | 'maxMs'): Series => ({
    name,
    points: each.map((second) => [second.atSeconds, second[of]]),
  });
  return lineChart({
    title: `Latency over time: ${titleOf(found)}`,
    x: { label: 'measured time, s', min: 0 },
    y: { label: 'latency, ms', log: true },
    series: [line('P50', 'p50Ms'), line('P95', 'p95Ms'), line('P99', 'p99Ms'), line('max', 'maxMs')],
    marks: latencyMarks(found).map((mark) => ({ ...mark, axis: 'y' })),
  });
}

function latencyMarks({ profile: { targets } }: ProfileRuns): Omit<Mark, 'axis'>[] {
  return (['p50Ms', 'p95Ms', 'p99Ms'] as const).flatMap((target) => {
    const bound = targets[target];
    return bound === undefined ? [] : [{ at: bound, label: targetText({ target, bound }) }];
  });
}

interface CpuRow {
  readonly name: string;
  readonly values: readonly number[];
}

function processors(title: string, rows: readonly CpuRow[], cores: number): string {
  const marks = [{ at: cores, label: `${cores} cores` }];
  return stackedBarChart({ title, x: { label: 'cores' }, parts: PARTS, rows, marks });
}

/** One row for Holdfast and one for the ceiling. */
function rowsOfCpu({ runs, ceilings }: ProfileRuns): CpuRow[] {
  const row = (name: string, all: readonly (Measurement | CeilingMeasurement)[]): CpuRow[] => {
    const parts = all.map(partsOf);
    return all.length === 0
      ? []
      : [{ name, values: PARTS.map((_, i) => median(parts.map((one) => one[i]))) }];
  };
  return [
    ...row('Holdfast', runs.filter(isMeasured)),
    ...row('the bare ceiling', ceilings.filter(isMeasured)),
  ];
}

/** In the order of PARTS. */
function partsOf(run: Measurement | CeilingMeasurement): number[] {
  const { main, worker, otherThreads, etcd, redis, load } = coresOf(run);
  return [main, worker, otherThreads, etcd, redis, load];
}

function footprint(profiles: readonly ProfileRuns[]): string {
  const all: (Measurement | CeilingMeasurement)[] = profiles.flatMap(({ runs, ceilings }) => [
    ...runs.filter(isMeasured),
    ...ceilings.filter(isMeasured),
  ]);
  const inOrder = all.toSorted((a, b) => a.startedAt.localeCompare(b.startedAt));
  const line = (name: string, of: keyof Footprint): Series => ({
    name,
    points: inOrder.flatMap(({ footprint }, i): [number, number][] => {
      const bytes = footprint?.[of];
      return bytes === undefined ? [] : [[i + 1, bytes / 2 ** 20]];
    }),
    dots: inOrder.length < 50,
  });
  return lineChart({
    title: 'Disk and memory',
    x: { label: 'run, including ceiling runs', min: 0 },
    y: { label: 'MiB' },
    series: [
      line("etcd's database", 'databaseBytes'),
      line("etcd's write-ahead log", 'logBytes'),
      line("etcd's memory", 'etcdMemoryBytes'),
      line("Holdfast's peak memory", 'holdfastMemoryBytes'),
    ],
  });
}

function titleOf({ profile }: ProfileRuns): string {
  return `${profile.name}, ${whole(profile.rate)} ops/s`;
}
