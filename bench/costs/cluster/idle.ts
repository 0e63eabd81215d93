/**
 * `npm run bench -- idle`: what a cluster without clients costs. Each turn has new servers, because an idle
 * cluster can take a large part of the machine.
 */
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { sum } from '../../../loadtest/results/statistics.ts';
import { compareVersions, type Metrics } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { programsOption } from '../../runner/versions.ts';
import { scrapeSum } from '../../system/scrape.ts';
import { pidsOf, type RunningSystem, startSystem } from '../../system/system.ts';
import { coresOf, Threads } from '../../system/threads.ts';

const command = scenarioCommand('idle')
  .option('--processes <n>', 'Holdfast processes', number, 6)
  .option('--gateways <n>', 'further processes without slots', number, 0)
  .option('--workers <n>', 'workers per process', number, 8)
  .option('--shards <n>', 'etcd shards, one member each', number, 2)
  .option('--turns <n>', 'turns of each version', number, 3)
  .option('--settle <s>', 'pause between the balancing of the slots and the measurement', number, 10)
  .option('--seconds <s>', 'measured time', number, 30)
  .addOption(programsOption())
  .parse();
const { processes, gateways, workers, shards, turns, settle, seconds } =
  command.opts<Record<string, number>>();

/** The requests that all shards have received, and the bytes that they have sent. */
async function trafficOf({ cluster }: RunningSystem): Promise<{ requests: number; bytes: number }> {
  const total = async (metric: string): Promise<number> =>
    sum(await Promise.all(cluster.endpoints.map(([url]) => scrapeSum(url, metric))));
  return {
    requests: await total('grpc_server_started_total'),
    bytes: await total('etcd_network_client_grpc_sent_bytes_total'),
  };
}

async function measure(cluster: Cluster, program: string): Promise<Metrics> {
  const system = await startSystem(cluster, { program, processes, gateways, shards, lanes: workers });
  await pause(1_000 * settle);
  const before = await trafficOf(system);
  const threads = ['holdfast', 'etcd'].map((prefix) => pidsOf(system, prefix).map((pid) => new Threads(pid)));
  await pause(1_000 * seconds);
  const [holdfast, etcd] = threads.map((group) => group.flatMap((one) => one.use()));
  const after = await trafficOf(system);
  await system.cluster.kill();
  return {
    cores: coresOf([...holdfast, ...etcd]),
    mainCores: coresOf(holdfast.filter(({ name }) => name === 'main')),
    etcdCores: coresOf(etcd),
    wakesPerSecond: sum(holdfast.map(({ wakes }) => wakes)),
    requestsPerSecond: (after.requests - before.requests) / seconds,
    kbPerSecond: (after.bytes - before.bytes) / seconds / 1_000,
  };
}

await runScenario(command, async (cluster) => ({
  rows: await compareVersions(['idle'], command.opts()['program'], turns, (_, program) =>
    measure(cluster, program),
  ),
}));
