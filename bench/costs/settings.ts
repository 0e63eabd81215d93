/** `npm run bench -- settings`: one load on different settings, each time on a new system, relative to the first. */
import type { Cluster } from '../../harness/servers/cluster.ts';
import { TestKafka } from '../../harness/servers/kafka.ts';
import { completedRate } from '../load/completed-rate.ts';
import { holdfastCores, measureLoad } from '../load/load.ts';
import { compareVersions, type Metrics } from '../runner/interleave.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../runner/scenario.ts';
import { programsOption } from '../runner/versions.ts';
import { getWhenReady } from '../system/security.ts';
import { type Setup, startSystem } from '../system/system.ts';

type Mode = Setup & { readonly hasKafka?: true; readonly usesSentOnce?: false };

const MODES: Readonly<Record<string, Mode>> = {
  off: {},
  audit: { audit: true },
  kafka: { hasKafka: true },
  secured: { secured: true },
  production: { audit: true, secured: true },
  quorum: { members: 3 },
  '2-workers': { lanes: 2 },
  '8-workers': { lanes: 8 },
  '1-gateway': { gateways: 1 },
  '21-gateways': { gateways: 21 },
  'no-sent-once': { usesSentOnce: false },
};
const NAMES = Object.keys(MODES);

const command = scenarioCommand('settings')
  .argument('[ops/s]', 'offered rate; for saturation, more than the server can complete', number, 66_667)
  .argument('[seconds]', 'measured time of each run', number, 13)
  .argument('[runs]', 'runs of each mode', number, 3)
  .argument('[mode,…]', NAMES.join(', '), namesAmong(NAMES), ['off', 'audit'])
  .option('--workload <name>', 'a workload of the load driver', 'acquire-release')
  .option('--servers <n>', 'Holdfast processes', number, 1)
  .option('--shards <n>', 'etcd shards', number, 1)
  .option('--warmup <s>', 'warm-up before each run', number, 4)
  .option('--no-sent-once', 'in every mode, release without the "sent once" option')
  .addOption(programsOption())
  .parse();
const [rate, seconds, runs, modes] = command.processedArgs as [number, number, number, string[]];
const {
  workload,
  servers,
  shards,
  warmup,
  sentOnce,
  program: programs,
} = command.opts<
  Record<'servers' | 'shards' | 'warmup', number> &
    Record<'workload' | 'program', string> & { sentOnce: boolean }
>();
if (servers > 1 && modes.some((mode) => MODES[mode].secured)) command.error('TLS needs --servers 1.');

async function measure(parent: Cluster, mode: Mode, program: string): Promise<Metrics> {
  const { hasKafka, usesSentOnce = sentOnce, ...setup } = mode;
  const cluster = await parent.startAnother('turn');
  const kafka = hasKafka && cluster.stopLater(await TestKafka.start());
  const system = await startSystem(cluster, { ...setup, processes: servers, shards, kafka, program });
  const { figures, result } = await measureLoad(system, {
    workload,
    rate,
    seconds,
    warmupSeconds: warmup,
    usesSentOnce,
  });
  const from = performance.now();
  // A history query returns only when the log has everything that was committed before it.
  if (setup.audit) await Promise.all(system.targets.map((one) => getWhenReady(one, '/v1/locks/any/history')));
  const catchUpSeconds = Math.round((performance.now() - from) / 100) / 10;
  await cluster.kill();
  const { achieved, p50Ms, p95Ms, p99Ms, commitsPerSecond, failed, cores } = figures;
  const used = { cores: holdfastCores(cores), etcdCores: cores.etcd, loadCores: cores.load };
  const completed = completedRate(result);
  return { achieved, completed, p50Ms, p95Ms, p99Ms, ...used, commitsPerSecond, failed, catchUpSeconds };
}

await runScenario(command, async (cluster) => ({
  rows: await compareVersions(modes, programs, runs, (mode, program) =>
    measure(cluster, MODES[mode], program),
  ),
}));
