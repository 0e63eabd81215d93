/**
 * `npm run bench -- idle`: what a cluster without clients costs, compared with a release. The versions run
 * in turns, each time on new etcd shards, because an idle cluster can take a large part of the machine.
 */
import type { Cluster } from '../../../test/servers/cluster.ts';
import { pause, ROOT } from '../../../test/servers/holdfast.ts';
import { LATEST_RELEASE, provideRelease } from '../../../test/servers/release.ts';
import { compare, type Metrics } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { sum } from '../../report/statistics.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';
import { coresOf, Threads } from '../../system/threads.ts';
import { scrapeSum } from '../../system/scrape.ts';

interface Options {
  readonly processes: number;
  readonly gateways: number;
  readonly workers: number;
  readonly shards: number;
  readonly turns: number;
  readonly settle: number;
  readonly seconds: number;
  readonly release: string | false;
}

const command = scenarioCommand('idle')
  .option('--processes <n>', 'Holdfast processes', number, 6)
  .option('--gateways <n>', 'further processes without slots; in the release, they own slots too', number, 0)
  .option('--workers <n>', 'workers per process', number, 8)
  .option('--shards <n>', 'etcd shards, one member each', number, 2)
  .option('--turns <n>', 'turns of each version', number, 3)
  .option('--settle <s>', 'pause between the balancing of the slots and the measurement', number, 10)
  .option('--seconds <s>', 'measured time', number, 30)
  .option('--release <commit>', 'the release to compare with', LATEST_RELEASE)
  .option('--no-release', 'measure only this version')
  .parse();
const options = command.opts<Options>();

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
  const { processes, gateways, workers, shards, settle, seconds } = options;
  const roles = program === ROOT ? { processes, gateways } : { processes: processes + gateways };
  const system = await startSystem(cluster, { program, ...roles, shards, lanes: workers });
  await pause(1_000 * settle);
  const before = await trafficOf(system);
  const threads = ['holdfast', 'etcd'].map((prefix) =>
    [...system.pids].filter(([label]) => label.startsWith(prefix)).map(([, pid]) => new Threads(pid)),
  );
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

await runScenario(command, async (cluster) => {
  const programs = new Map<string, string>();
  if (options.release !== false)
    programs.set(`release ${options.release}`, (await provideRelease(options.release)).path);
  programs.set('this version', ROOT);
  const rows = await compare([...programs.keys()], options.turns, (name) =>
    measure(cluster, programs.get(name)!),
  );
  return { rows };
});
