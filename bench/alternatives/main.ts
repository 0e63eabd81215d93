/**
 * `npm run bench:peers`: compares Holdfast with other lock services on this machine. For each service it
 * measures the saturation rate, in a closed loop with the best number of requests in flight, and the latency
 * at a rate that all can sustain. All servers are real. One runs at a time, and shares the cores with the
 * load.
 *
 * It exits with 1 if requests failed, and in CI also if an alternative could not be measured.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { Option } from 'commander';
import { machine } from '../../loadtest/report/machine.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../test/servers/cluster.ts';
import { serverRuntime } from '../../test/servers/runtime.ts';
import { membersOption, membersText, type Members } from '../system/etcd-members.ts';
import { FRONT_P95_MS, FRONT_TIMES, FRONTS, frontVerdicts } from './fronts.ts';
import { NOT_COMPARED, ALTERNATIVES, REFERENCE } from './list.ts';
import type { Alternative } from './alternative.ts';
import { AGAINST_RELEASE, RELEASE_TIMES, releaseVerdicts } from './release.ts';
import { reportPage, throughputChart } from './report.ts';
import { Session, type AlternativeRuns, type Times } from './session.ts';
import {
  aligned,
  exitCodeOf,
  figureCells,
  figuresOf,
  guaranteeCells,
  verdicts,
  type Figures,
} from './table.ts';
import { markdownTable } from '../../loadtest/report/text.ts';
import { interleave } from '../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../runner/scenario.ts';

interface Options extends Times {
  readonly runs: number;
  readonly only: readonly string[];
  readonly out: string;
  readonly markdown: boolean;
  readonly fronts: boolean;
  readonly release: boolean;
  readonly members: Members;
}

/** What the flags select: the rows, their default settings, and the targets. */
function comparisonOf({ fronts, release }: Options) {
  if (release) return { all: AGAINST_RELEASE, defaults: RELEASE_TIMES, judge: releaseVerdicts, absent: [] };
  if (fronts) {
    return {
      all: FRONTS,
      defaults: { ...FRONT_TIMES, p95Ms: FRONT_P95_MS },
      judge: frontVerdicts,
      absent: [],
    };
  }
  return { all: ALTERNATIVES, defaults: {}, judge: verdicts, absent: NOT_COMPARED };
}

const command = scenarioCommand('peers');

function readOptions(): Options {
  const keys = ALTERNATIVES.map(({ key }) => key);
  command
    .option('--runs <n>', 'runs of each alternative, interleaved', number, 3)
    .option('--seconds <s>', 'measured time at saturation', number, 10)
    .option(
      '--sweep-seconds <s>',
      'measured time of each step of the concurrency sweep; 0 skips the sweep',
      number,
      2,
    )
    .option('--rate <ops/s>', 'common rate at which latencies are compared', number, 500)
    .option('--rate-seconds <s>', 'measured time at the common rate; 0 skips it', number, 5)
    .option('--warmup-seconds <s>', 'warm-up before each measurement', number, 3)
    .option('--only <name,…>', 'measure only these alternatives', (text) => text.split(','), keys)
    .option('--fronts', 'compare the HTTP and JSON front ends instead (about five minutes)', false)
    .addOption(
      new Option(
        '--release',
        'compare with the latest release and the bare journal instead (about two minutes)',
      )
        .default(false)
        .conflicts('fronts'),
    )
    .addOption(membersOption())
    .option('--out <folder>', 'output folder for peers.json and the report', 'reports/peers')
    .option('--markdown', 'also print the tables as Markdown', false)
    .parse();
  const options = command.opts<Options>();
  const comparison = comparisonOf(options);
  const known = comparison.all.map(({ key }) => key);
  const defaults = Object.entries({ ...comparison.defaults, only: known });
  const unset = defaults.filter(([name]) => command.getOptionValueSource(name) !== 'cli');
  const chosen = { ...options, ...Object.fromEntries(unset) };
  for (const key of chosen.only)
    if (!known.includes(key)) command.error(`unknown alternative ${key}; allowed: ${known.join(', ')}`);
  return chosen;
}

async function measure(
  options: Options,
  alternatives: readonly Alternative[],
  session: Session,
  folder: string,
): Promise<AlternativeRuns[]> {
  const all = alternatives.map((peer): AlternativeRuns => ({
    peer,
    sweep: [],
    saturated: [],
    paced: [],
    missing: undefined,
  }));
  await interleave(all, options.runs, (runs, run) => {
    say(`run ${run + 1} of ${options.runs}: ${runs.peer.name}`);
    return session.run(runs, join(folder, `${runs.peer.key}-${run}`));
  });
  return all;
}

function methodOf({ seconds, runs, rate, p95Ms, members, sweepSeconds, rateSeconds }: Options): string {
  return [
    `Holdfast and all etcd rows run on ${membersText(members)}. The other services are not replicated, except where a row says so.`,
    'An op is one acquire or one release of an uncontended lock.',
    ...(p95Ms === undefined ? [] : [`A sweep chooses the number of ops in flight for a P95 of ${p95Ms} ms.`]),
    `Saturation: a closed loop, with the number of ops in flight ${sweepSeconds === 0 ? 'fixed' : 'chosen by a sweep'}; ` +
      `${seconds} s per run, median of ${runs} interleaved runs.`,
    ...(rateSeconds > 0
      ? [`At ${rate} ops/s: an open model, one lock per request, latency from the intended send time.`]
      : []),
    'Servers and load share this machine; one alternative runs at a time.',
  ].join('\n');
}

function textOf(
  options: Options,
  alternatives: readonly Alternative[],
  rows: readonly Figures[],
  host: string,
): string {
  const figures = figureCells(rows, options.rate);
  const guarantees = guaranteeCells(alternatives);
  const missing = rows.filter((row) => row.missing !== undefined);
  const failed = rows.filter((row) => row.failed > 0);
  const { judge, absent } = comparisonOf(options);
  const lines = [
    ...[methodOf(options), host, '', aligned(figures), '', aligned(guarantees), ''],
    ...judge(rows),
    ...missing.map((row) => `!! NOT MEASURED: ${row.name}: ${row.missing}`),
    ...failed.map((row) => `!! FAILED: ${row.name}: ${JSON.stringify(row.failures)}`),
    ...absent.map(({ name, why }) => `!! NOT COMPARED: ${name}: ${why}`),
    ...(options.markdown ? ['', markdownTable(figures), '', markdownTable(guarantees)] : []),
  ];
  return lines.join('\n');
}

/** Writes peers.json, peers.svg and peers.html. */
async function writeReports(
  options: Options,
  alternatives: readonly Alternative[],
  all: readonly AlternativeRuns[],
  rows: readonly Figures[],
  host: readonly (readonly [string, string])[],
): Promise<void> {
  const { out, rate } = options;
  const method = methodOf(options).replaceAll('\n', '\n\n');
  const settings = Object.fromEntries(Object.entries(options));
  const json = { settings, machine: Object.fromEntries(host), rows, runs: all };
  await mkdir(out, { recursive: true });
  await writeFile(join(out, 'peers.json'), JSON.stringify(json, null, 2));
  await writeFile(join(out, 'peers.svg'), throughputChart(rows, alternatives, options.members));
  await writeFile(
    join(out, 'peers.html'),
    reportPage(rows, alternatives, method, rate, host, options.members),
  );
  say(`written to ${out}: peers.json, peers.svg, peers.html`);
}

async function run(options: Options, cluster: Cluster): Promise<object> {
  const alternatives = comparisonOf(options).all.filter(({ key }) => options.only.includes(key));
  const { folder } = cluster;
  // PostgreSQL runs as another user and keeps its data under this folder.
  chmodSync(folder, 0o755);
  const host = machine(folder, (await serverRuntime()).node);
  const session = new Session(options, say);
  cluster.stopLater({ stop: () => session.end() });
  const all = await measure(options, alternatives, session, folder);
  if (session.isEnded) return {};
  const rows = figuresOf(all, REFERENCE);
  const line = host.map(([name, value]) => `${name}: ${value}`).join('; ');
  process.stdout.write(`${textOf(options, alternatives, rows, line)}\n`);
  await writeReports(options, alternatives, all, rows, host);
  process.exitCode = exitCodeOf(rows, process.env['CI'] === 'true');
  return { options, rows };
}

const options = readOptions();
await runScenario(command, (cluster) => run(options, cluster));
