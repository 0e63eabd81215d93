/** Starts the system under test: real Holdfast processes, on etcd with fsync or on the embedded store. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { residentBytes } from '../../loadtest/cpu.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import type { ServerOptions } from '../../harness/servers/holdfast.ts';
import type { TestKafka } from '../../harness/servers/kafka.ts';
import type { Processes } from '../../harness/servers/processes.ts';
import { startRedis } from '../../harness/servers/redis.ts';
import { sum } from '../../loadtest/results/statistics.ts';
import { type Delayed, delayEtcd } from './delay.ts';
import { type Members } from '../../loadtest/slo/members.ts';
import { memberPids } from './etcd-members.ts';
import { sumOf } from './scrape.ts';
import { startSecured, type Target, targetOf, writeKeys } from './security.ts';

/** The default is one process of this checkout with default settings, on one shard of one etcd member. */
export interface Setup extends Pick<ServerOptions, 'args' | 'nodeArgs' | 'env'> {
  /** The folder with the dist/ of another version. */
  readonly program?: string | undefined;
  readonly store?: 'etcd' | 'embedded';
  readonly shards?: number;
  readonly members?: Members;
  /** With 0, only etcd is started. */
  readonly processes?: number;
  /** Further processes without slots. The load then goes through them. */
  readonly gateways?: number;
  /** Workers per process. */
  readonly lanes?: number | undefined;
  /** Added to each round trip to etcd, by a relay. */
  readonly distanceMs?: number;
  /** Puts relays before etcd even without a distance. */
  readonly relayed?: boolean;
  /** Overrides Go's GOGC, and the etcd settings of `holdfast up`. */
  readonly etcd?: { readonly gogc?: number; readonly settings?: readonly (readonly [string, string])[] };
  /** An API key, and a rate limit and quotas that no load reaches. */
  readonly keyed?: boolean;
  /** Like `keyed`, and TLS. */
  readonly secured?: boolean | undefined;
  readonly audit?: boolean | undefined;
  readonly redis?: boolean;
  /** A broker for the audit trail. Several systems can share one, because it starts slowly. */
  readonly kafka?: TestKafka | undefined;
}

export interface RunningSystem {
  readonly setup: Setup;
  /** Stopping it stops the system. */
  readonly cluster: Cluster;
  readonly targets: readonly Target[];
  readonly gateways: readonly Target[];
  /** Stops and restarts the targets. It is missing with TLS and on the embedded store. */
  readonly processes?: Processes;
  /** By a label that starts with "holdfast", "etcd", "relay", "redis" or "kafka". */
  readonly pids: Map<string, number>;
  /** The mean measured distance of the etcd members. */
  readonly distanceMs: number;
  /** One for each etcd member, if the setup has relays. */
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
  const relays = new Map<string, Delayed>();
  if (distanceMs > 0 || setup.relayed)
    for (const url of cluster.endpoints.flat()) relays.set(url, await delayEtcd(cluster, url, distanceMs));
  const etcd = cluster.endpoints.map((urls) => urls.map((url) => relays.get(url)?.url ?? url));
  const redis = setup.redis ? cluster.stopLater(await startRedis(cluster.folder)) : undefined;
  const options = {
    ...optionsOf(setup, redis?.port),
    ...(store !== 'embedded' && { etcd }),
  };
  const owners = await startOwners(cluster, setup, options);
  const gateways: Target[] = [];
  const gateway = { args: ['--role', 'gateway'], ...(setup.program && { program: setup.program }) };
  while (gateways.length < (setup.gateways ?? 0))
    gateways.push(targetOf(await cluster.startHoldfast(gateway)));
  const pids = new Map<string, number>([
    ...[...owners.targets, ...gateways].map(({ server }, i) => [`holdfast p${i}`, server.pid] as const),
    ...cluster.shards.flatMap(memberPids).map(([, pid], i) => [`etcd m${i}`, pid] as const),
    ...[...relays.values()].map(({ relayPid }, i) => [`relay m${i}`, relayPid] as const),
  ]);
  if (redis) pids.set('redis', redis.pid!);
  if (setup.kafka) pids.set('kafka', setup.kafka.pid!);
  const far = [...relays.values()];
  const meanMs = sum(far.map((relay) => relay.distanceMs)) / Math.max(1, far.length);
  return { setup, cluster, ...owners, gateways, pids, distanceMs: meanMs, relays: far };
}

function optionsOf(setup: Setup, redisPort: number | undefined) {
  const { lanes: workers, audit, kafka, program, nodeArgs = [], env = {} } = setup;
  const args = [...(setup.args ?? [])];
  if (workers !== undefined) args.push('--workers', String(workers));
  if (audit) args.push('--audit', 'audit');
  if (kafka) args.push('--kafka', kafka.address);
  if (redisPort !== undefined) args.push('--redis', `redis://127.0.0.1:${redisPort}`);
  return { args, nodeArgs, env, ...(program && { program }) };
}

async function startOwners(
  cluster: Cluster,
  { processes: count = 1, secured, keyed, store }: Setup,
  options: Omit<ServerOptions, 'folder'> & { args: string[] },
): Promise<Pick<RunningSystem, 'targets' | 'processes'>> {
  if (count === 0) return { targets: [] };
  if (secured && count > 1) throw new Error('a secured system can have only one process');
  if (secured) return { targets: [await startSecured(cluster, options)] };
  const keys = keyed ? await writeKeys(cluster.folder) : undefined;
  const all = { ...options, ...(keys && { apiKey: keys.key, args: [...options.args, '--keys', keys.file] }) };
  if (store === 'embedded') return { targets: [targetOf(await cluster.startHoldfast(all), keys?.key)] };
  const processes = await cluster.startProcesses(count, all);
  return { processes, targets: processes.places.map(({ server }) => targetOf(server, keys?.key)) };
}

/** The processes that clients connect to. */
export function entriesOf({ gateways, targets }: RunningSystem): readonly Target[] {
  return gateways.length > 0 ? gateways : targets;
}

/** @param prefix the start of their labels */
export function pidsOf({ pids }: RunningSystem, prefix: string): number[] {
  return [...pids].flatMap(([label, pid]) => (label.startsWith(prefix) ? pid : []));
}

export function memoryOf(system: RunningSystem): Memory {
  const of = (prefix: string): number => sum(pidsOf(system, prefix).map(residentBytes));
  return { holdfast: of('holdfast'), etcd: of('etcd') };
}

/** The sum of each metric over all processes. */
export async function totalsOf(targets: readonly Target[], metrics: readonly string[]): Promise<number[]> {
  const texts = await Promise.all(targets.map((target) => target.get('/metrics')));
  return metrics.map((metric) => sum(texts.map((text) => sumOf(text, metric))));
}

/** Starts counting. The returned function gives the growth of each metric's total. */
export async function growthFromNow(
  targets: readonly Target[],
  metrics: readonly string[],
): Promise<() => Promise<number[]>> {
  const before = await totalsOf(targets, metrics);
  return async () => (await totalsOf(targets, metrics)).map((total, i) => total - before[i]);
}

/** The disk space of a shard's first member. The others store the same data. */
export function etcdBytesOf(
  { cluster }: RunningSystem,
  shard = 0,
): Record<'databaseBytes' | 'logBytes', number> {
  const member = join(cluster.dataFolder(shard), 'm0/data/member');
  return { databaseBytes: folderBytes(join(member, 'snap')), logBytes: folderBytes(join(member, 'wal')) };
}

/** The total size of the files under a folder. */
function folderBytes(folder: string): number {
  const files = readdirSync(folder, { withFileTypes: true, recursive: true }).filter((one) => one.isFile());
  return sum(
    files.map((file) => statSync(join(file.parentPath, file.name), { throwIfNoEntry: false })?.size ?? 0),
  );
}
