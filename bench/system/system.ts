/** Starts the system under test: real Holdfast processes, on etcd with fsync or on the embedded store. */
import { residentBytes } from '../../loadtest/cpu.ts';
import type { Cluster } from '../../test/servers/cluster.ts';
import type { ServerOptions } from '../../test/servers/holdfast.ts';
import { memberPids, type Members } from './etcd-members.ts';
import { sumOf } from './scrape.ts';
import { plainTarget, startSecured, type Target } from './security.ts';
import { type Delayed, delayEtcd } from './delay.ts';
import { sum } from '../report/statistics.ts';

/** The default is one process with default settings, on one shard of one etcd member. */
export interface Setup extends Pick<ServerOptions, 'program' | 'args' | 'nodeArgs'> {
  readonly store?: 'etcd' | 'embedded';
  readonly shards?: number;
  readonly members?: Members;
  readonly processes?: number;
  /** Further processes without slots. The load then goes through them. */
  readonly gateways?: number;
  /** Workers per process. */
  readonly lanes?: number | undefined;
  /** Added to each round trip to etcd. */
  readonly distanceMs?: number;
  /** Overrides Go's GOGC, and the etcd settings of `holdfast up`. */
  readonly etcd?: { readonly gogc?: number; readonly settings?: readonly (readonly [string, string])[] };
  /** TLS, an API key, and a rate limit and quotas that no load reaches. */
  readonly secured?: boolean | undefined;
  readonly audit?: boolean | undefined;
}

export interface RunningSystem {
  readonly setup: Setup;
  /** Stopping it stops the system. */
  readonly cluster: Cluster;
  readonly targets: readonly Target[];
  readonly gateways: readonly Target[];
  /** By a label that starts with "holdfast", "etcd" or "relay". */
  readonly pids: Map<string, number>;
  /** The mean measured distance of the shards. */
  readonly distanceMs: number;
  /** One for each shard, if the setup has a distance. */
  readonly relays: readonly Delayed[];
}

/** Resident bytes, summed over the processes. */
export type Memory = Readonly<Record<'holdfast' | 'etcd', number>>;

let started = 0;

/** Starts a system with new data, in a child of `parent`. */
export async function startSystem(parent: Cluster, setup: Setup = {}): Promise<RunningSystem> {
  const { store, shards = 1, members = 1, distanceMs = 0, etcd: { gogc, settings = [] } = {} } = setup;
  const cluster = await parent.startAnother(`system-${started++}`);
  const env = gogc === undefined ? {} : { GOGC: String(gogc) };
  if (store !== 'embedded') await cluster.startShards(shards, { members, settings, env });
  const far: Delayed[] = [];
  if (distanceMs > 0)
    for (const [url] of cluster.endpoints) far.push(await delayEtcd(cluster, url, distanceMs));
  const targets = await startTargets(
    cluster,
    setup,
    distanceMs > 0 ? far.map(({ url }) => [url]) : undefined,
  );
  const gateways: Target[] = [];
  while (gateways.length < (setup.gateways ?? 0))
    gateways.push(
      plainTarget(
        await cluster.startHoldfast({
          args: ['--role', 'gateway'],
          ...(setup.program && { program: setup.program }),
        }),
      ),
    );
  const pids = new Map([
    ...[...targets, ...gateways].map(({ server }, i) => [`holdfast p${i}`, server.pid] as const),
    ...cluster.shards.flatMap(memberPids).map(([, pid], i) => [`etcd m${i}`, pid] as const),
    ...far.map(({ relayPid }, i) => [`relay s${i}`, relayPid] as const),
  ]);
  return {
    setup,
    cluster,
    targets,
    gateways,
    pids,
    distanceMs: sum(far.map((one) => one.distanceMs)) / shards,
    relays: far,
  };
}

/** Starts only the Holdfast processes, by default on the cluster's shards. */
export async function startTargets(cluster: Cluster, setup: Setup, etcd?: string[][]): Promise<Target[]> {
  const { processes = 1, lanes: workers, secured, audit, program, nodeArgs = [] } = setup;
  const args = [...(setup.args ?? [])];
  if (workers !== undefined) args.push('--workers', String(workers));
  if (audit) args.push('--audit', 'audit');
  const options = { args, nodeArgs, ...(program && { program }), ...(etcd && { etcd }) };
  if (secured && processes > 1) throw new Error('a secured system can have only one process');
  if (secured) return [await startSecured(cluster, options)];
  if (processes === 1) return [plainTarget(await cluster.startHoldfast(options))];
  const { places } = await cluster.startProcesses(processes, options);
  return places.map(({ server }) => plainTarget(server));
}

export function memoryOf({ pids }: RunningSystem): Memory {
  const of = (prefix: string): number =>
    sum([...pids].map(([label, pid]) => (label.startsWith(prefix) ? residentBytes(pid) : 0)));
  return { holdfast: of('holdfast'), etcd: of('etcd') };
}

/** The sum of each metric over all processes. */
export async function totalsOf(targets: readonly Target[], metrics: readonly string[]): Promise<number[]> {
  const texts = await Promise.all(targets.map((target) => target.get('/metrics')));
  return metrics.map((metric) => sum(texts.map((text) => sumOf(text, metric))));
}
