/**
 * The servers that the SLO gate measures: one etcd with fsync for all runs, and
 * a new Holdfast process for every run.
 */
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { memberPids, type Members } from '../system/etcd-members.ts';
import { folderBytes } from '../load/driver.ts';
import { peakResidentBytes, residentBytes } from '../../loadtest/cpu.ts';
import { scrapeSum, sumOf, CACHED_READS } from '../system/scrape.ts';
import { Rollout } from '../system/rollout.ts';
import type { Target } from '../system/security.ts';
import type { EtcdCluster } from '../../src/cli/dev/servers/etcd.ts';
import type { Cluster } from '../../test/servers/cluster.ts';
import type { HoldfastServer } from '../../test/servers/holdfast.ts';
import { Owners } from '../../test/servers/owners.ts';
import type { RedisServer } from '../../src/cli/dev/servers/redis.ts';
import { startRedis } from '../../test/servers/redis.ts';
import { TestKafka } from '../../test/servers/kafka.ts';
import type { LoadResult } from '../../loadtest/results/result.ts';
import { createAuditTopic, eventsInTopic, kafkaLagMs, logLagMs } from '../system/audit-lag.ts';
import type { Profile } from './config.ts';
import type { Counters, Footprint } from './records.ts';
import { startTargets, totalsOf } from '../system/system.ts';

export class Servers {
  /** Has the servers that all runs share. */
  private readonly parent: Cluster;
  /** Has etcd and Holdfast of the current run. */
  private cluster: Cluster;
  private readonly members: Members;
  private runs = 0;
  private readonly nodeArgs: readonly string[];
  private redis: RedisServer | undefined;
  private kafka: TestKafka | undefined;

  private constructor(parent: Cluster, cluster: Cluster, members: Members, nodeArgs: readonly string[]) {
    this.parent = parent;
    this.cluster = cluster;
    this.members = members;
    this.nodeArgs = nodeArgs;
  }

  /** Starts etcd. Stopping `parent` stops all servers. */
  static async start(
    parent: Cluster,
    members: Members,
    nodeArgs: readonly string[],
    say: (line: string) => void,
  ): Promise<Servers> {
    const cluster = await parent.startAnother('run-1');
    await cluster.startShards(1, { members, say });
    say(`etcd ${cluster.shards[0].binary.version}, fsync on, its data in ${parent.folder}`);
    return new Servers(parent, cluster, members, nodeArgs);
  }

  private get etcd(): EtcdCluster {
    return this.cluster.shards[0];
  }

  get etcdVersion(): string {
    return this.etcd.binary.version;
  }

  get endpoints(): readonly string[] {
    return this.etcd.endpoints;
  }

  /** The pids of all servers of a run, by a label that starts with "holdfast", "etcd", "redis" or "kafka". */
  pids(holdfasts: readonly HoldfastServer[] = []): Map<string, number> {
    const pids = new Map(memberPids(this.etcd));
    for (const [i, { pid }] of holdfasts.entries()) pids.set(i === 0 ? 'holdfast' : `holdfast-${i + 1}`, pid);
    if (this.redis?.pid !== undefined) pids.set('redis', this.redis.pid);
    if (this.kafka?.pid !== undefined) pids.set('kafka', this.kafka.pid);
    return pids;
  }

  /** Throws if etcd or a Holdfast process has exited, and includes Holdfast's last lines of output. */
  checkAlive(holdfasts: readonly HoldfastServer[]): void {
    if (this.etcd.members.some(({ pid }) => pid === undefined)) throw new Error('etcd ended during the run');
    const ended = holdfasts.find((holdfast) => !holdfast.isRunning);
    if (ended === undefined) return;
    const words = ended.output.trim().split('\n').slice(-3).join(' · ');
    throw new Error(`Holdfast ended during the run${words === '' ? '' : `: ${words}`}`);
  }

  startRollout({ workers, servers }: Profile): Promise<Rollout> {
    const args = workers === undefined ? [] : ['--workers', String(workers)];
    return Rollout.start(this.cluster, servers, { args, nodeArgs: this.nodeArgs });
  }

  /** Gives each run an empty etcd. Otherwise it would measure the cleanup after the run before it. */
  async beginRun(): Promise<void> {
    if (++this.runs === 1) return;
    await this.cluster.kill();
    this.cluster = await this.parent.startAnother(`run-${this.runs}`);
    await this.cluster.startShards(1, { members: this.members });
  }

  /** The report takes its counters and memory usage from the first process. */
  async startHoldfasts({ workers, servers, redis, secured, audit, kafka }: Profile): Promise<Target[]> {
    const args = redis ? ['--redis', await this.redisUrl()] : [];
    if (kafka === true) args.push('--kafka', await this.kafkaAddress());
    const { cluster, nodeArgs } = this;
    return startTargets(cluster, { processes: servers, lanes: workers, secured, audit, args, nodeArgs });
  }

  /** One Redis serves all runs. */
  private async redisUrl(): Promise<string> {
    this.redis ??= this.parent.stopLater(await startRedis(this.parent.folder));
    return `redis://127.0.0.1:${this.redis.port}`;
  }

  /** One broker serves all runs. */
  private async kafkaAddress(): Promise<string> {
    if (this.kafka === undefined) {
      this.kafka = this.parent.stopLater(await TestKafka.start());
      await createAuditTopic(this.kafka);
    }
    return this.kafka.address;
  }

  /** Call before the load. The returned function measures the lag of the audit trail after it, if there is one. */
  async auditFromNow(
    targets: readonly Target[],
    { audit, kafka }: Profile,
  ): Promise<(result: LoadResult) => Promise<number | undefined>> {
    const broker = kafka === true ? this.kafka : undefined;
    const before = broker === undefined ? 0 : await eventsInTopic(broker);
    return async ({ toWallMs: endedAtMs }) => {
      const lags = audit === true ? targets.map((target) => logLagMs(target, endedAtMs)) : [];
      if (broker !== undefined) lags.push(kafkaLagMs(broker, targets, before, endedAtMs));
      return lags.length === 0 ? undefined : Math.max(...(await Promise.all(lags)));
    };
  }

  /**
   * Generates lock names and writes them and their owners to files, so that the driver can report forwarded
   * reads separately.
   */
  async writeNames(
    holdfasts: readonly HoldfastServer[],
    count: number,
  ): Promise<{ namesFile: string; ownersFile: string }> {
    const owners = await Owners.read([this.endpoints]);
    const addresses = holdfasts.map(({ url }) => new URL(url).host);
    const run = randomBytes(3).toString('hex');
    const names = Array.from({ length: count }, (_, i) => `slo-${run}-${String(i).padStart(8, '0')}`);
    const [namesFile, ownersFile] = ['names', 'owners'].map((what) =>
      join(this.cluster.folder, `${what}-${run}.txt`),
    );
    const indexes = names.map((name) => addresses.indexOf(owners.addressOf(name)));
    if (indexes.includes(-1)) throw new Error('a name has no owner among the processes that were started');
    await writeFile(namesFile, names.join('\n'));
    await writeFile(ownersFile, indexes.join('\n'));
    return { namesFile, ownersFile };
  }

  /** Reports the first etcd member, because all members store the same data. */
  footprint(holdfast?: HoldfastServer): Footprint {
    const member = join(this.cluster.dataFolder(0), 'm0', 'data', 'member');
    return {
      databaseBytes: folderBytes(join(member, 'snap')),
      logBytes: folderBytes(join(member, 'wal')),
      etcdMemoryBytes: residentBytes(memberPids(this.etcd)[0][1]),
      ...(holdfast === undefined ? {} : { holdfastMemoryBytes: peakResidentBytes(holdfast.pid) }),
    };
  }

  /** Starts counting. Call the returned function when the run has finished. */
  async countersFromNow(holdfasts: readonly Target[], hasCache: boolean): Promise<() => Promise<Counters>> {
    const [holdfast] = holdfasts;
    const from = await this.counts(holdfast);
    const readsBefore = await totalsOf(holdfasts, CACHED_READS);
    const fromMs = performance.now();
    return async () => {
      const to = await this.counts(holdfast);
      const [hits, misses] = (await totalsOf(holdfasts, CACHED_READS)).map((n, i) => n - readsBefore[i]);
      const grown = (name: keyof typeof to): number => to[name] - from[name];
      return {
        commitsPerSecond: grown('commits') / ((performance.now() - fromMs) / 1000),
        fsyncMs: (1000 * grown('fsyncSeconds')) / Math.max(1, grown('fsyncs')),
        collections: grown('collections'),
        collectionMs: 1000 * grown('collectionSeconds'),
        ...(hasCache && { cacheHits: hits / Math.max(1, hits + misses) }),
      };
    };
  }

  private async counts(holdfast: Target) {
    const [etcd, own] = [this.endpoints[0], await holdfast.get('/metrics')];
    const fsync = 'etcd_disk_wal_fsync_duration_seconds';
    const collection = 'nodejs_gc_duration_seconds';
    return {
      commits: sumOf(own, 'holdfast_commit_duration_seconds_count'),
      fsyncs: await scrapeSum(etcd, `${fsync}_count`),
      fsyncSeconds: await scrapeSum(etcd, `${fsync}_sum`),
      collections: sumOf(own, `${collection}_count`),
      collectionSeconds: sumOf(own, `${collection}_sum`),
    };
  }
}
