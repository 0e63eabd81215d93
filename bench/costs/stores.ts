/**
 * `npm run bench`: compares Holdfast with the ceiling, a program that only commits the same bytes to the same
 * etcd (bench/load/ceiling/main.ts), and also measures it on the embedded store. The load is an open model over
 * binary WebSockets. etcd runs with fsync, and everything shares this machine.
 */
import { digits, mebibytes } from '../../loadtest/report/text.ts';
import type { LoadResult } from '../../loadtest/results/result.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import type { CeilingResult } from '../../loadtest/slo/records.ts';
import { type Measured, runCeilingProgram } from '../load/driver.ts';
import { measureLoad } from '../load/load.ts';
import { recordsText } from '../../loadtest/report/report.ts';
import { namesAmong, number, numbers, runScenario, scenarioCommand } from '../runner/scenario.ts';
import { etcdBytesOf, folderBytes, startSystem } from '../system/system.ts';
import { coresByPart } from '../../loadtest/cpu.ts';

interface Options extends Record<'seconds' | 'warmup' | 'shards' | 'opsPerFrame' | 'names', number> {
  readonly rates: readonly number[];
  readonly workload: string;
  readonly only: readonly string[];
  readonly nodeArgs: readonly string[];
  readonly workers: number | undefined;
}

type Row = ReturnType<typeof rowOf>;

const STORES = ['ceiling', 'etcd', 'embedded'] as const;

const command = scenarioCommand('stores')
  .option('--rates <ops/s,…>', 'offered rates', numbers, [66_667, 600_000])
  .option('--seconds <s>', 'measured time of each run', number, 30)
  .option('--warmup <s>', 'warm-up before each run', number, 3)
  .option('--shards <n>', 'etcd shards, one member each', number, 1)
  .option('--workload <name>', 'acquire-release, renew or get', 'acquire-release')
  .option('--ops-per-frame <n>', 'ops per WebSocket frame', number, 64)
  .option('--names <n>', 'distinct locks', number, 131_072)
  .option('--only <what,…>', 'what to measure', namesAmong(STORES), [...STORES])
  .option('--workers <n>', 'worker threads of Holdfast (default: 1)', number)
  .option(
    '--node-args <flags>',
    'Node.js flags for the server, such as --cpu-prof',
    (text) => text.split(' '),
    [],
  )
  .parse();

const options = command.opts<Options>();
const {
  rates,
  seconds,
  warmup: warmupSeconds,
  workload,
  names,
  opsPerFrame,
  shards,
  nodeArgs,
  workers,
} = options;
const disk: string[] = [];

function rowOf(
  what: string,
  { result, cpu }: Measured<CeilingResult | LoadResult>,
  commitsPerSecond: number,
  bad: number,
) {
  const { offered, achieved, sendLag } = result;
  const { histogram: _, ...latency } = result.latency;
  return {
    what,
    offered,
    achieved,
    latency,
    sendLagP50Ms: sendLag.p50Ms,
    commitsPerSecond,
    bad,
    cpu: Object.fromEntries(cpu),
  };
}

async function ceiling(parent: Cluster, rate: number): Promise<Row> {
  const { cluster, pids } = await startSystem(parent, { shards, processes: 0 });
  const measured = await runCeilingProgram(
    { shards: cluster.endpoints, rate, opsPerFrame, warmupSeconds, seconds },
    pids,
  );
  await cluster.kill();
  return rowOf('ceiling', measured, measured.result.commitsPerSecond, 0);
}

async function holdfast(parent: Cluster, store: 'etcd' | 'embedded', rate: number): Promise<Row> {
  const system = await startSystem(parent, { store, shards, nodeArgs, lanes: workers });
  const measured = await measureLoad(system, { workload, rate, seconds, warmupSeconds, names, opsPerFrame });
  const { cluster } = system;
  for (const i of cluster.shards.keys()) {
    const { databaseBytes, logBytes } = etcdBytesOf(system, i);
    const files = `database and snapshots ${mebibytes(databaseBytes)}, write-ahead log ${mebibytes(logBytes)}`;
    disk.push(`etcd s${i}: ${files} after ${rate} ops/s`);
  }
  if (store === 'embedded')
    disk.push(`embedded: data folder ${mebibytes(folderBytes(cluster.folder))} after ${rate} ops/s`);
  await cluster.stop();
  return rowOf(`Holdfast, ${store}`, measured, measured.figures.commitsPerSecond, measured.figures.failed);
}

/** The rows of one rate. */
function linesOf(rows: readonly Row[]): object[] {
  const times = ({ latency }: Row): number[] => [latency.p50Ms, latency.p95Ms, latency.p99Ms];
  const base = rows.find(({ what }) => what === 'ceiling');
  return rows.map((row) => {
    const { latency: _, cpu, ...figures } = row;
    const { front, lanes, other, etcd, load } = coresByPart(new Map(Object.entries(cpu)), workers);
    return {
      ...figures,
      'P50 / P95 / P99 ms': times(row).map(digits).join(' / '),
      '× ceiling': base
        ? times(row)
            .map((ms, i) => digits(ms / times(base)[i]))
            .join(' / ')
        : '',
      'cores: main / workers / other / etcd / load': [front, lanes, other, etcd, load]
        .map(digits)
        .join(' / '),
    };
  });
}

await runScenario(command, async (cluster) => {
  const byRate = rates.map((): Row[] => []);
  for (const [i, rate] of rates.entries()) {
    for (const what of STORES.filter((store) => options.only.includes(store))) {
      say(`${what} at ${rate} ops/s for ${seconds} s`);
      byRate[i].push(await (what === 'ceiling' ? ceiling(cluster, rate) : holdfast(cluster, what, rate)));
    }
  }
  console.log(
    `${workload}, frames of ${opsPerFrame} ops, 8 sockets. Latency includes the driver's send lag.`,
  );
  console.log([recordsText(byRate.flatMap(linesOf)), ...disk].join('\n'));
  return { rows: byRate.flat(), disk };
});
