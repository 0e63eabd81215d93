/**
 * `npm run bench -- scale`: measures how rate, latency, CPU time and memory change with the number of shards,
 * workers, processes, clients, held locks, ops per frame and waiters, and with the distance to etcd. It fits
 * a model to the results, which estimates how many servers a given rate needs.
 *
 *   npm run bench -- scale --quick                  a smoke test of all dimensions
 *   npm run bench -- scale --only batch,distance    selected dimensions
 *   npm run bench -- scale --plan 10000000          size a deployment for this rate, from the last run
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { machine } from '../../../loadtest/report/machine.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { DIMENSIONS } from './dimensions.ts';
import { fit } from './fit.ts';
import { medians } from './medians.ts';
import { modelPoints } from './observe.ts';
import {
  DEFAULT_LIMITS,
  planFor,
  planWithShards,
  type Plan,
  reachableLimits,
} from '../../../src/cli/capacity/plan.ts';
import type { Dimension, Settings } from './point.ts';
import { assumptions, sectionsOf, type Measured } from './report.ts';
import { Runner } from './runner.ts';
import { coefficientTable, planTable } from './tables.ts';
import { printed, writeReport } from '../../../loadtest/report/report.ts';
import { namesAmong, number, numbers, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';

interface Options {
  readonly only: readonly string[];
  readonly seconds: number | undefined;
  readonly warmup: number | undefined;
  readonly runs: number;
  readonly quick?: boolean;
  readonly held: number;
  readonly out: string;
  readonly markdown?: boolean;
  readonly plan?: readonly number[];
  readonly shards?: number;
  readonly p50?: number;
  readonly from?: string;
  readonly keepReference?: boolean;
  readonly json: string;
}

const SECONDS = 20;
const QUICK_SECONDS = 1;
/** Long enough for the JIT compiler to finish with a fresh process. */
const WARMUP_SECONDS = 5;

/** The points behind `holdfast capacity`, which `npm run bench -- figures` stores. */
const REFERENCE = join(ROOT, 'bench/figures/results/model.json');
const NAMES = DIMENSIONS.map(({ name }) => name);

const command = scenarioCommand('scale')
  .option('--only <dimension,…>', 'the dimensions to measure', namesAmong(NAMES), NAMES)
  .option('--seconds <s>', `measured time of a point (default ${SECONDS}, quick ${QUICK_SECONDS})`, number)
  .option('--warmup <s>', `warm-up at the same rate (default ${WARMUP_SECONDS}, quick 0.5)`, number)
  .option('--runs <n>', 'interleaved runs of each point; medians are printed', number, 1)
  .option('--quick', 'smoke test: few points, low rates, short runs')
  .option('--held <names>', 'the most held locks; 10,000,000 take minutes and 6 GB', number, 1_000_000)
  .option('--out <folder>', 'output folder for the report', join('reports', 'scale'))
  .option('--markdown', 'print tables as Markdown')
  .option('--plan <ops/s,…>', 'size a deployment for these rates, without measuring', numbers)
  .option('--shards <n>', 'with --plan: also size a single cluster with this many shards', number)
  .option('--p50 <ms>', 'with --plan: the maximum P50 (default 5, or more for a slow machine)', number)
  .option('--from <file>', 'report or plan from this scale.json, without measuring')
  .option('--keep-reference', 'then pass the results to `npm run bench -- figures model`')
  .parse();

async function measure(
  cluster: Cluster,
  options: Options,
  dimensions: readonly Dimension[],
): Promise<Measured> {
  const isQuick = options.quick ?? false;
  const settings: Settings = {
    isQuick,
    seconds: options.seconds ?? (isQuick ? QUICK_SECONDS : SECONDS),
    warmupSeconds: options.warmup ?? (isQuick ? 0.5 : WARMUP_SECONDS),
    heldMax: options.held,
  };
  const runner = new Runner(await cluster.startAnother('systems'), settings);
  for (const dimension of dimensions) await runner.run(dimension, options.runs);
  return {
    at: new Date().toISOString(),
    machine: machine(cluster.folder),
    ...{ cores: cpus().length, seconds: settings.seconds, runs: options.runs, isQuick },
    ...{ samples: runner.samples, failures: runner.failures },
  };
}

function readRun(path: string): Measured {
  const measured = JSON.parse(readFileSync(path, 'utf8')) as Measured;
  // Earlier versions stored other figures for the dimensions idle and contention.
  return { ...measured, samples: measured.samples.filter(({ point }) => 'load' in point) };
}

/** The file given with --from, or else the last full run, or else the stored reference. */
function sourceOf({ from, out }: Options): string {
  const last = join(out, 'scale.json');
  return from ?? (existsSync(last) && !readRun(last).isQuick ? last : REFERENCE);
}

function plan(options: Options, rates: readonly number[]): object {
  const path = sourceOf(options);
  const measured = readRun(path);
  const points = modelPoints(medians(measured.samples), measured.cores);
  const costs = fit(points);
  const limits = { ...DEFAULT_LIMITS, p50Ms: options.p50 ?? reachableLimits(costs).p50Ms };
  const { shards } = options;
  const single = shards === undefined ? [] : rates.map((rate) => planWithShards(costs, rate, shards, limits));
  const plans = [
    ...rates.map((rate) => planFor(costs, rate, limits)),
    ...single.filter((one): one is Plan => one !== undefined),
  ];
  const about = [
    `From ${points.length} points of ${measured.at} (${path}). Assumptions:`,
    ...assumptions(limits).map((line) => `- ${line}`),
    ...(single.includes(undefined)
      ? [`One cluster of ${shards} shards cannot sustain the rate within the limits.`]
      : []),
  ].join('\n');
  const tables = [planTable(plans, limits), coefficientTable(costs)];
  console.log(printed([{ heading: 'Plan', about, tables }], options.markdown));
  return { plans, costs };
}

async function main(cluster: Cluster, options: Options): Promise<object> {
  if (options.plan !== undefined) return plan(options, options.plan);
  const dimensions = DIMENSIONS.filter(({ name }) => options.only.includes(name));
  const measured =
    options.from === undefined ? await measure(cluster, options, dimensions) : readRun(options.from);
  const sections = sectionsOf(measured, dimensions);
  console.log(printed(sections, options.markdown));
  const intro =
    (measured.isQuick ? 'This is a smoke test, so the figures are meaningless. ' : '') +
    `${measured.runs} run(s) of ${measured.seconds} s per point, medians; real etcd with fsync, ` +
    'open model: latency counts from the intended send time. The servers and the load share one machine.';
  const report = { title: 'Holdfast: the cost of scale', intro, sections, machine: measured.machine };
  say(`report: ${writeReport(options.out, 'scale', report, measured)}`);
  if (measured.failures.length > 0 || measured.samples.some(({ failed }) => failed > 0)) process.exitCode = 1;
  return measured;
}

const options = command.opts<Options>();
await runScenario(command, (cluster) => main(cluster, options));
if (options.keepReference) {
  const figures = [join(ROOT, 'bench/run.ts'), 'figures', 'model', '--from', options.json];
  execFileSync(process.execPath, figures, { stdio: 'inherit' });
}
