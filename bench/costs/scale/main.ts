/**
 * `npm run bench:scale`: measures how rate, latency, CPU time and memory change with the number of shards,
 * workers, processes, clients, held locks, ops per frame and waiters, and with the distance to etcd. It fits
 * a model to the results, which estimates how many servers a given rate needs.
 *
 *   npm run bench:scale -- --quick                  a smoke test of all dimensions
 *   npm run bench:scale -- --only batch,distance    selected dimensions
 *   npm run bench:scale -- --plan 10000000          size a deployment for this rate, from the last run
 */
import { existsSync, readFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { machine } from '../../../loadtest/report/machine.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { serverRuntime } from '../../../test/servers/runtime.ts';
import { DIMENSIONS } from './dimensions.ts';
import { fit } from './fit.ts';
import { medians } from './medians.ts';
import { modelPoints } from './measure/observe.ts';
import {
  DEFAULT_LIMITS,
  planFor,
  planWithShards,
  type Plan,
  reachableLimits,
} from '../../../src/cli/capacity/plan.ts';
import type { Dimension, Settings } from './point.ts';
import { assumptions, printed, sectionsOf, writeReport, type Measured } from './report.ts';
import { Runner } from './runner.ts';
import { coefficientTable, markdown, planTable, text, type Table } from './tables.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { readResult, resultPath, store } from '../../figures/parts.ts';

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
}

const SECONDS = 20;
const QUICK_SECONDS = 1;
/** Long enough for the JIT compiler to finish with a fresh process. */
const WARMUP_SECONDS = 5;

const command = scenarioCommand('scale');

function readOptions(): Options {
  const list = (text: string): string[] => text.split(',');
  const names = DIMENSIONS.map(({ name }) => name);
  command
    .option('--only <dimension,…>', names.join(', '), list, names)
    .option('--seconds <s>', `measured time of a point (default ${SECONDS}, quick ${QUICK_SECONDS})`, number)
    .option('--warmup <s>', `warm-up at the same rate (default ${WARMUP_SECONDS}, quick 0.5)`, number)
    .option('--runs <n>', 'interleaved runs of each point; medians are printed', number, 1)
    .option('--quick', 'smoke test: few points, low rates, short runs')
    .option(
      '--held <names>',
      'maximum number of held locks; 10,000,000 takes minutes and 6 GB',
      number,
      1_000_000,
    )
    .option('--out <folder>', 'output folder for the report', join('reports', 'scale'))
    .option('--markdown', 'print tables as Markdown')
    .option('--plan <ops/s,…>', 'size a deployment for these rates, without measuring', (t) =>
      list(t).map(Number),
    )
    .option('--shards <n>', 'with --plan: also size a single cluster with this many shards', number)
    .option('--p50 <ms>', 'with --plan: the maximum P50 (default 5, or more for a slow machine)', number)
    .option('--from <file>', 'report or plan from this scale.json, without measuring')
    .option('--keep-reference', 'store the results for `npm run bench -- figures`')
    .parse();
  const options = command.opts<Options>();
  const unknown = options.only.filter((name) => !names.includes(name));
  if (unknown.length > 0)
    command.error(`unknown dimension ${unknown.join(', ')}; allowed: ${names.join(', ')}`);
  return options;
}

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
    machine: machine(cluster.folder, (await serverRuntime()).node),
    ...{ cores: cpus().length, seconds: settings.seconds, runs: options.runs, isQuick },
    ...{ samples: runner.samples, failures: runner.failures },
  };
}

function readRun(path: string): Measured {
  return JSON.parse(readFileSync(path, 'utf8')) as Measured;
}

/** Reads the file given with --from, or else the last full run, or else the stored reference. */
function measuredBefore({ from, out }: Options): {
  measured: Pick<Measured, 'at' | 'samples' | 'cores'>;
  path: string;
} {
  if (from !== undefined) return { measured: readRun(from), path: from };
  const last = join(out, 'scale.json');
  const measured = existsSync(last) ? readRun(last) : undefined;
  if (measured?.isQuick === false) return { measured, path: last };
  return { measured: readResult('model'), path: resultPath('model') };
}

function plan(options: Options, rates: readonly number[]): object {
  const { measured, path } = measuredBefore(options);
  const points = modelPoints(medians(measured.samples), measured.cores);
  const costs = fit(points);
  const limits = { ...DEFAULT_LIMITS, p50Ms: options.p50 ?? reachableLimits(costs).p50Ms };
  const { shards } = options;
  const single = shards === undefined ? [] : rates.map((rate) => planWithShards(costs, rate, shards, limits));
  const plans = [
    ...rates.map((rate) => planFor(costs, rate, limits)),
    ...single.filter((one): one is Plan => one !== undefined),
  ];
  const shown = (table: Table): string => (options.markdown ? markdown(table) : text(table));
  const lines = [
    shown(planTable(plans, limits)),
    ...(single.includes(undefined)
      ? [`One cluster of ${shards} shards cannot sustain the rate within the limits.`]
      : []),
    `\nFrom ${points.length} points of ${measured.at} (${path}). Assumptions:`,
    ...assumptions(limits).map((line) => `- ${line}`),
    `\n${shown(coefficientTable(costs))}`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
  return { plans, costs };
}

async function main(cluster: Cluster, options: Options): Promise<object> {
  if (options.plan !== undefined) return plan(options, options.plan);
  const dimensions = DIMENSIONS.filter(({ name }) => options.only.includes(name));
  const measured =
    options.from === undefined ? await measure(cluster, options, dimensions) : readRun(options.from);
  const sections = sectionsOf(measured, dimensions);
  process.stdout.write(`\n${printed(sections, options.markdown ?? false)}\n`);
  say(`report: ${writeReport(measured, sections, options.out)}`);
  if (options.keepReference === true) await store('model', ['scale', ...process.argv.slice(2)], measured);
  const failed = measured.samples.some((sample) => 'failed' in sample && sample.failed > 0);
  if (measured.failures.length > 0 || failed) process.exitCode = 1;
  return measured;
}

const options = readOptions();
await runScenario(command, (cluster) => main(cluster, options));
