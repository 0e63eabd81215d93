/**
 * A quiet cluster with the production limits. One process lives throughout, while the other two are killed and
 * stopped in turns.
 */
import { LIMITS } from '../../../src/platform/limits.ts';
import { QUOTAS } from '../actors/quota-probe.ts';
import { CALM_CLIENTS, Cluster } from '../cluster.ts';
import { CALM } from '../world/model-connection.ts';
import { CALM_PEERS } from '../world/peer-network.ts';
import { Random } from '../../../harness/random.ts';
import { Scheduler } from '../world/scheduler.ts';
import { type Census, takeCensus } from './census.ts';
import { Trickle } from './trickle.ts';

const RESTART_EVERY_MS = 20_000;
const CLIENT_EVERY_MS = 80;

export interface QuietRun {
  /** The largest sizes in each third of the run. */
  readonly peaks: readonly Census[];
  readonly problems: readonly unknown[];
  readonly grantsPerClient: number;
}

export async function runQuietCluster(minutes: number): Promise<QuietRun> {
  const random = new Random(1, 'age');
  const cluster = await begin(random);
  const { scheduler, stores } = cluster;
  const trickle = new Trickle(cluster, random.fork('trickle'));
  trickle.start(CLIENT_EVERY_MS);
  const turns = (minutes * 60_000) / RESTART_EVERY_MS;
  const peaks: Census[] = [new Map(), new Map(), new Map()];
  for (let turn = 0; turn < turns; turn++) {
    await scheduler.run(scheduler.now + RESTART_EVERY_MS);
    const peak = peaks[Math.floor((peaks.length * turn) / turns)];
    for (const [name, size] of takeCensus(stores, cluster.machines[0]!))
      peak.set(name, Math.max(size, peak.get(name) ?? 0));
    for (const { log } of stores) log.length = 0;
    restart(cluster, turn);
  }
  const problems = [...scheduler.crashes, ...cluster.violations];
  return { peaks, problems, grantsPerClient: trickle.granted / trickle.clients };
}

async function begin(random: Random): Promise<Cluster> {
  const cluster = new Cluster(new Scheduler(random.fork('scheduler')), random, {
    features: ['codecs', 'keys', 'quotas', 'audit'],
    quotas: QUOTAS,
    recordsPositions: true,
    shards: 1,
    machines: 3,
    machinesAtFirst: 3,
    workers: 1,
    // The fewest slots that a real place has. Restarts take time for each.
    slots: LIMITS.slotsOverRegions,
    requestTimeoutMs: LIMITS.requestTimeoutMsDefault,
    storeFaults: CALM,
    clientNetwork: CALM_CLIENTS,
    peerFaults: CALM_PEERS,
    slowHop: 0,
    honestClocks: true,
    places: undefined,
  });
  await cluster.begin();
  return cluster;
}

function restart(cluster: Cluster, turn: number): void {
  if (turn % 2 === 0) return cluster.stop(1, () => cluster.start(1));
  cluster.kill(2);
  cluster.start(2);
}
