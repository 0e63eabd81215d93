/**
 * `npm run bench -- standby`: the pause after kill -9 of one of three processes, and what standby copies cost
 * in CPU time and memory. Each run has a new cluster, so that settings and releases can take turns.
 */
import { resolve } from 'node:path';
import { CpuSampler, residentBytes } from '../../../loadtest/cpu.ts';
import { Holdfast } from '../../../src/client/index.ts';
import { HeldLocks } from '../../../test/chaos/held-locks.ts';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { Owners } from '../../../test/servers/owners.ts';
import { memberPids } from '../../system/etcd-members.ts';
import { compare, type Metrics } from '../../runner/interleave.ts';
import { coresByPart, holdfastCores } from '../../load/load.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { sum } from '../../report/statistics.ts';
import { standbysLoaded, underLoad } from './failover.ts';

/** A real client renews these, and gives them up if the pause is too long. */
const SHORT_LOCKS = 100;
const SHORT_TTL_MS = 10_000;

const command = scenarioCommand('standby')
  .argument('[variant,…]', 'on, off, or the folder of another built checkout', 'off,on')
  .option('--held <n>', 'locks that are held all the time', number, 1_000_000)
  .option('--rate <ops/s>', 'load before and during the failover', number, 0)
  .option('--seconds <s>', 'how long it runs before the kill; CPU time counts in the second half', number, 70)
  .option('--shards <n>', 'etcd clusters of one member', number, 1)
  .option('--runs <n>', 'runs of each variant', number, 3)
  .parse();
const options = command.opts<Record<'held' | 'rate' | 'seconds' | 'shards' | 'runs', number>>();

async function measure(cluster: Cluster, variant: string): Promise<Metrics> {
  await cluster.startShards(options.shards, { members: 1 });
  const setup = ['on', 'off'].includes(variant)
    ? { args: ['--standby', variant] }
    : { program: resolve(variant) };
  const processes = await cluster.startProcesses(3, setup);
  const { places } = processes;
  const [{ url, wsUrl }, victim] = places;
  const held = await HeldLocks.acquire(wsUrl, 'held', options.held);
  const owners = await Owners.read(cluster.endpoints);
  const names = held.onePerSlot(owners).filter((name) => owners.addressOf(name) === victim.address);
  await standbysLoaded(processes);
  const client = new Holdfast({ url });
  const acquires = Array.from({ length: SHORT_LOCKS }, (_, i) =>
    client.acquire(`short/${i}`, { ttlMs: SHORT_TTL_MS }),
  );
  const short = await Promise.all(acquires);
  const sampler = new CpuSampler(
    new Map([
      ...places.map(({ name, server }) => [`holdfast ${name}`, server.pid] as const),
      ...cluster.shards.flatMap(memberPids).map(([, pid], i) => [`etcd m${i}`, pid] as const),
    ]),
  );
  const costs: Record<string, number> = {};
  const strike = async (): Promise<number> => {
    sampler.stop();
    if (options.rate > 0) {
      const cores = coresByPart(sampler.between(Date.now() - 500 * options.seconds, Date.now()));
      Object.assign(costs, { cores: holdfastCores(cores), etcdCores: cores.etcd });
    }
    costs.memoryMb = sum(places.map(({ server }) => residentBytes(server.pid))) / 1e6;
    const from = performance.now();
    victim.server.signal('SIGKILL');
    await held.renew(wsUrl, names);
    return performance.now() - from;
  };
  const pauseMs = await (options.rate > 0 ? underLoad(options, wsUrl, strike) : strike());
  const lost = short.filter(({ signal }) => signal.aborted).length;
  await client.close();
  await cluster.kill();
  return { pauseMs, lost, ...costs };
}

const variants = (command.processedArgs[0] as string).split(',');
await runScenario(command, async (cluster) => ({
  rows: await compare(variants, options.runs, async (name) =>
    measure(await cluster.startAnother('turn'), name),
  ),
}));
