/**
 * `npm run bench:peers`: compares Holdfast with other lock services on this
 * machine. For each it measures the highest rate, in a closed loop with as many
 * open requests as suit it best, and the latency at a rate that all can hold.
 * All are real servers; one runs at a time, and the load shares its cores.
 *
 * It exits with 1 when requests failed, and in CI when a peer could not be had.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import { machine } from '../../loadtest/report/machine.ts';
import { sayOnStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { runWithCluster, type Cluster } from '../../test/servers/cluster.ts';
import { FRONT_P95_MS, FRONT_TIMES, FRONTS, frontVerdicts } from './fronts.ts';
import { NOT_COMPARED, PEERS, REFERENCE } from './list.ts';
import type { Peer } from './alternative.ts';
import { reportPage, throughputChart } from './report.ts';
import { Session, type PeerRuns, type Times } from './session.ts';
import {
  aligned,
  exitCodeOf,
  figureCells,
  figuresOf,
  markdown,
  promiseCells,
  verdicts,
  type Figures,
} from './table.ts';

interface Options extends Times {
  readonly runs: number;
  readonly only: readonly string[];
  readonly out: string;
  readonly markdown: boolean;
  readonly fronts: boolean;
}

function readOptions(): Options {
  const keys = PEERS.map(({ key }) => key);
  const command = new Command('peers')
    .description(`Holdfast beside other lock services.\n\nPeers:\n  ${keys.join(', ')}`)
    .option('--runs <n>', 'times that each peer is measured, in turns', Number, 3)
    .option('--seconds <s>', 'measured time at saturation', Number, 10)
    .option(
      '--sweep-seconds <s>',
      'measured time of each concurrency that is tried, once; 0: none is',
      Number,
      2,
    )
    .option('--rate <ops/s>', 'rate that all are compared at', Number, 500)
    .option('--rate-seconds <s>', 'measured time at that rate', Number, 5)
    .option('--warmup-seconds <s>', 'time before each measurement', Number, 3)
    .option('--only <peer,…>', 'which peers', (text) => text.split(','), keys)
    .option('--fronts', 'HTTP and JSON beside others instead, by default in about five minutes', false)
    .option('--out <folder>', 'for peers.json and the report', 'reports/peers')
    .option('--markdown', 'print the tables as Markdown, too', false)
    .parse();
  const options = command.opts<Options>();
  const known = options.fronts ? FRONTS.map(({ key }) => key) : keys;
  const defaults = Object.entries(options.fronts ? { ...FRONT_TIMES, only: known, p95Ms: FRONT_P95_MS } : {});
  const unset = defaults.filter(([name]) => command.getOptionValueSource(name) !== 'cli');
  const chosen = { ...options, ...Object.fromEntries(unset) };
  for (const key of chosen.only)
    if (!known.includes(key)) command.error(`no peer is called ${key}; there are ${known.join(', ')}`);
  return chosen;
}

async function measure(
  options: Options,
  peers: readonly Peer[],
  session: Session,
  folder: string,
): Promise<PeerRuns[]> {
  const all = peers.map((peer): PeerRuns => ({
    peer,
    sweep: [],
    saturated: [],
    paced: [],
    missing: undefined,
  }));
  for (let run = 0; run < options.runs; run++) {
    for (const [i, runs] of all.entries()) {
      say(`run ${run + 1} of ${options.runs}, ${i + 1} of ${all.length}: ${runs.peer.name}`);
      await session.run(runs, join(folder, `${runs.peer.key}-${run}`));
    }
  }
  return all;
}

function methodOf({ seconds, runs, rate, p95Ms }: Options): string {
  return [
    'An op is one acquire or one release of a name that nobody else wants.',
    ...(p95Ms === undefined ? [] : [`As many ops are in flight as give a P95 of ${p95Ms} ms, by a sweep.`]),
    'Saturation: a closed loop, with as many ops in flight as served each best in a sweep; ' +
      `${seconds} s a run, median of ${runs} runs in turns.`,
    ...(p95Ms === undefined
      ? [`At ${rate} ops/s: an open model, one name a request, latency from the intended time.`]
      : []),
    'Servers and load share this machine; one peer runs at a time.',
  ].join('\n');
}

function textOf(options: Options, peers: readonly Peer[], rows: readonly Figures[], host: string): string {
  const figures = figureCells(rows, options.rate);
  const promises = promiseCells(peers);
  const missing = rows.filter((row) => row.missing !== undefined);
  const failed = rows.filter((row) => row.failed > 0);
  const lines = [
    ...[methodOf(options), host, '', aligned(figures), '', aligned(promises), ''],
    ...(options.fronts ? frontVerdicts(rows) : verdicts(rows)),
    ...missing.map((row) => `!! NOT MEASURED: ${row.name}: ${row.missing}`),
    ...failed.map((row) => `!! FAILED: ${row.name}: ${JSON.stringify(row.failures)}`),
    ...(options.fronts ? [] : NOT_COMPARED).map(({ name, why }) => `!! NOT COMPARED: ${name}: ${why}`),
    ...(options.markdown ? ['', markdown(figures), '', markdown(promises)] : []),
  ];
  return lines.join('\n');
}

/** peers.json, peers.svg and peers.html. */
async function writeReports(
  options: Options,
  peers: readonly Peer[],
  all: readonly PeerRuns[],
  rows: readonly Figures[],
  host: readonly (readonly [string, string])[],
): Promise<void> {
  const { out, rate } = options;
  const method = methodOf(options).replaceAll('\n', '\n\n');
  const settings = Object.fromEntries(Object.entries(options));
  const json = { settings, machine: Object.fromEntries(host), rows, runs: all };
  await mkdir(out, { recursive: true });
  await writeFile(join(out, 'peers.json'), JSON.stringify(json, null, 2));
  await writeFile(join(out, 'peers.svg'), throughputChart(rows, peers));
  await writeFile(join(out, 'peers.html'), reportPage(rows, peers, method, rate, host));
  say(`written to ${out}: peers.json, peers.svg, peers.html`);
}

async function run(options: Options, cluster: Cluster): Promise<void> {
  const peers = (options.fronts ? FRONTS : PEERS).filter(({ key }) => options.only.includes(key));
  const { folder } = cluster;
  // PostgreSQL runs as another user and has its data below.
  chmodSync(folder, 0o755);
  const host = machine(folder);
  const session = new Session(options, say);
  cluster.stopLater({ stop: () => session.end() });
  const all = await measure(options, peers, session, folder);
  if (session.isEnded) return;
  const rows = figuresOf(all, REFERENCE);
  const line = host.map(([name, value]) => `${name}: ${value}`).join('; ');
  process.stdout.write(`${textOf(options, peers, rows, line)}\n`);
  await writeReports(options, peers, all, rows, host);
  process.exitCode = exitCodeOf(rows, process.env['CI'] === 'true');
}

const options = readOptions();
await runWithCluster('peers', (cluster) => run(options, cluster));
