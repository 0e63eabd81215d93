/**
 * `npm run bench -- standby`: the pause after kill -9 of one of three processes, and what standby copies cost
 * in CPU time and memory. Each run has a new cluster, so that settings and releases can take turns.
 */
import { coresByPart, CpuSampler } from '../../../loadtest/cpu.ts';
import { Holdfast } from '../../../src/client/index.ts';
import { HeldLocks } from '../../../harness/chaos/held-locks.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { holdfastCores } from '../../load/load.ts';
import { compareVersions, type Metrics } from '../../runner/interleave.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { programsOption } from '../../runner/versions.ts';
import { memoryOf, startSystem } from '../../system/system.ts';
import { namesOf, standbysLoaded, underLoad } from './failover.ts';

/** A real client renews these, and gives them up if the pause is too long. */
const SHORT_LOCKS = 100;
const SHORT_TTL_MS = 10_000;

const command = scenarioCommand('standby')
  .argument('[setting,…]', 'whether there are standby copies', namesAmong(['off', 'on']), ['off', 'on'])
  .option('--held <n>', 'locks that are held all the time', number, 1_000_000)
  .option('--rate <ops/s>', 'load before and during the failover', number, 0)
  .option('--seconds <s>', 'how long it runs before the kill; CPU time counts in the second half', number, 70)
  .option('--shards <n>', 'etcd clusters of one member', number, 1)
  .option('--runs <n>', 'runs of each setting', number, 3)
  .addOption(programsOption())
  .parse();
const options = command.opts<
  Record<'held' | 'rate' | 'seconds' | 'shards' | 'runs', number> & { program: string }
>();

async function measure(cluster: Cluster, setting: string, program: string): Promise<Metrics> {
  // A version without standby copies ignores the variable, but would reject the flag.
  const env = { HOLDFAST_STANDBY: setting };
  const system = await startSystem(cluster, { shards: options.shards, processes: 3, env, program });
  const [{ url, wsUrl }, victim] = system.processes!.places;
  const held = await HeldLocks.acquire(wsUrl, 'held', options.held);
  const names = await namesOf(victim, system, held);
  await standbysLoaded(system);
  const client = new Holdfast({ url });
  const acquires = Array.from({ length: SHORT_LOCKS }, (_, i) =>
    client.acquire(`short/${i}`, { ttlMs: SHORT_TTL_MS }),
  );
  const short = await Promise.all(acquires);
  const sampler = new CpuSampler(system.pids);
  const costs: Record<string, number> = {};
  const strike = async (): Promise<number> => {
    sampler.stop();
    if (options.rate > 0) {
      const cores = coresByPart(sampler.between(Date.now() - 500 * options.seconds, Date.now()));
      Object.assign(costs, { cores: holdfastCores(cores), etcdCores: cores.etcd });
    }
    costs.memoryMb = memoryOf(system).holdfast / 1e6;
    const from = performance.now();
    victim.server.signal('SIGKILL');
    await held.renew(wsUrl, names);
    return performance.now() - from;
  };
  const pauseMs = await (options.rate > 0 ? underLoad(system, system.targets[0], options, strike) : strike());
  const lost = short.filter(({ signal }) => signal.aborted).length;
  await client.close();
  await system.cluster.kill();
  return { pauseMs, lost, ...costs };
}

const settings = command.processedArgs[0] as string[];
await runScenario(command, async (cluster) => ({
  rows: await compareVersions(settings, options.program, options.runs, (...args) =>
    measure(cluster, ...args),
  ),
}));
