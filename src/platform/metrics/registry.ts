/**
 * Builds the response to `GET /metrics`: the counters of all workers, summed at each scrape, and the process
 * metrics. Dashboards rely on the names, so they must not change. Labels are operations, error codes and
 * shards, never lock names: those of jobs are in jobs.ts.
 */
import { Counter, Gauge, Registry, collectDefaultMetrics, type Metric } from 'prom-client';
import { CODES, codeOfWire } from '../errors.ts';
import { KIND_NAMES } from '../op.ts';
import type { SecretWatcher } from '../secrets/watcher.ts';
import { addAuditMetrics, type AuditStage } from './audit.ts';
import {
  COMMIT_OPS_BOUNDS,
  DURATION_BOUNDS_MS,
  EVICTION_CAUSES,
  SPAN_BOUNDS_MS,
  histogramSize,
  oldestWaitMsOf,
  type WorkerCounters,
} from './counters.ts';
import { addOverloadMetrics, type OverloadState } from './overload.ts';
import { addProblemMetrics, type ProblemSources } from './problems.ts';
import { addSecretMetrics } from './secrets.ts';
import { addSpaceMetrics, resourceUses } from './space.ts';
import { GENERAL_PATH_HELP, Reason } from './general-path.ts';
import { droppedLogLines } from '../log.ts';

/**
 * Interval for measuring the event loop delay. The library default of 10 ms
 * would be most of the work of an idle process.
 */
const EVENT_LOOP_PRECISION_MS = 100;

const WIRES: readonly number[] = [0, ...Object.values(CODES).map((facts) => facts.wire)];
/**
 * Server errors are exported even at 0, because a rate misses the first increase of a series that has just
 * appeared.
 */
const FAULT_WIRES = new Set<number>(
  Object.values(CODES).flatMap(({ status, wire }) =>
    status >= 500 && wire !== CODES.not_owner.wire ? [wire] : [],
  ),
);
const KINDS: readonly number[] = [...KIND_NAMES.keys()].slice(1);

/** One label set of a histogram, and a function that adds the workers' counters for it. */
interface Series {
  readonly labels: Readonly<Record<string, string>>;
  readonly add: (sum: Float64Array) => void;
}

/** The further labels of a counter by shard, and a function that reads one worker's count. */
interface ShardSeries {
  readonly labels?: Readonly<Record<string, string>>;
  readonly read: (worker: WorkerCounters, shard: number) => number;
}

export interface MetricsSources {
  /**
   * The counters of every worker, and of the front, which counts the requests that it handles without a
   * worker.
   */
  readonly writers: readonly WorkerCounters[];
  /** Shard names, indexed by the workers' shard numbers. The list may grow, and '' marks a removed shard. */
  readonly shardNames: readonly string[];
  /** How many slots the cluster has. */
  readonly slots: number;
  /** How many slots have had no owner for longer than a failover takes. */
  readonly unownedSlots?: () => number;
  /** `outdated` counts the running processes that are older than the previous release. */
  readonly upgrade?: () => { readonly isFinal: boolean; readonly outdated: number };
  /** The places whose slots this process has yielded, and why it is cut off, if it is. */
  readonly health?: () => {
    readonly yielded: { readonly size: number };
    readonly cutOff: string | undefined;
  };
  /** A shard's regions, in the order in which workers number them. Empty if there are no places. */
  readonly regionsOf: (shard: string) => readonly string[];
  readonly memoryLimitBytes?: () => number;
  /** Open WebSockets. */
  readonly sockets: () => number;
  /** Counts of rejected callers and requests, by cause. */
  readonly rejections: () => Iterable<readonly [cause: string, count: number]>;
  /** Failed attempts to renew a lease on a shard. */
  readonly leaseRenewalErrors?: (shard: string) => number;
  /** Failed polls for the requests of `holdfast shards backup`. */
  readonly backupPollErrors?: () => number;
  /** Failed attempts to read or repair a shard's copy of the API keys. */
  readonly keySyncErrors?: () => number;
  readonly balancing?: Readonly<Record<'moveRequests' | 'httpCloses' | 'errors', number>>;
  readonly overload?: () => OverloadState;
  readonly secrets?: SecretWatcher;
  readonly problems?: ProblemSources;
  /** Undefined if the process has no cache. */
  readonly cache?: (() => CacheCounts) | undefined;
  /** Undefined if the process has no audit trail. */
  readonly audit?: (() => readonly AuditStage[]) | undefined;
  /** Undefined if tracing is off. */
  readonly spansDropped?: (() => number) | undefined;
}

/** What the cache has done since the start of the process. */
export interface CacheCounts {
  readonly isUp: boolean;
  readonly hits: number;
  readonly recentHits: number;
  /** Reads that found no entry in Redis. */
  readonly misses: number;
  /** Reads made while Redis was unavailable. */
  readonly unavailable: number;
  /** Calls to Redis that failed or took too long. */
  readonly failedReads: number;
  readonly failedWrites: number;
  /** Cached responses that were compared with the owner's, by result. Undefined if checking is off. */
  readonly checks: Readonly<Record<string, number>> | undefined;
}

export class Metrics {
  readonly contentType = Registry.PROMETHEUS_CONTENT_TYPE;
  private readonly registry = new Registry();
  private readonly sources: MetricsSources;
  /** The writers that have shards, which excludes the front. */
  private readonly workers: readonly WorkerCounters[];

  constructor(sources: MetricsSources) {
    this.sources = sources;
    this.workers = sources.writers.filter((writer) => writer.shardNames.length > 0);
    this.addOps();
    this.addGeneralPath();
    this.addClaims();
    this.addShards();
    this.addLoopDelays();
    this.addRejections();
    this.addStorageErrors();
    this.addBalancing();
    addSpaceMetrics(
      this.registry,
      () => resourceUses(this.workers, sources.shardNames),
      sources.memoryLimitBytes,
    );
    if (sources.overload !== undefined) addOverloadMetrics(this.registry, sources.overload);
    if (sources.secrets !== undefined) addSecretMetrics(this.registry, sources.secrets);
    if (sources.problems !== undefined) addProblemMetrics(this.registry, sources.problems);
    if (sources.cache !== undefined) this.addCache(sources.cache);
    if (sources.audit !== undefined) addAuditMetrics(this.registry, sources.audit);
    if (sources.spansDropped !== undefined)
      this.addTotal(
        'holdfast_spans_dropped_total',
        'Trace spans that were lost because the collector failed or was too slow.',
        sources.spansDropped,
      );
    this.addTotal(
      'holdfast_log_lines_dropped_total',
      'Log lines that were lost because their output failed or its reader was too slow.',
      droppedLogLines,
    );
    collectDefaultMetrics({ register: this.registry, eventLoopMonitoringPrecision: EVENT_LOOP_PRECISION_MS });
  }

  /** The page in the Prometheus text format 0.0.4. */
  metricsText(): Promise<string> {
    return this.registry.metrics();
  }

  private addOps(): void {
    const { writers } = this.sources;
    const ops = new Counter({
      name: 'holdfast_ops_total',
      help: 'Responses to operations, by operation and by error code (ok: no error). An error counts in the owner or gateway where it arose.',
      labelNames: ['op', 'code'],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const kind of KINDS) {
          for (const wire of WIRES) {
            const count = total(writers, (writer) => writer.ops(kind, wire));
            if (count > 0 || wire === 0 || FAULT_WIRES.has(wire))
              this.inc({ op: KIND_NAMES[kind], code: codeOfWire(wire) ?? 'ok' }, count);
          }
        }
      },
    });
    void ops;
    this.addHistogram(
      'holdfast_op_duration_seconds',
      'Time from reading an operation to writing its response.',
      DURATION_BOUNDS_MS,
      1_000,
      KINDS.map((kind) => ({
        labels: { op: KIND_NAMES[kind] },
        add: (sum) => writers.forEach((writer) => writer.addDurations(kind, sum)),
      })),
    );
  }

  private addRejections(): void {
    const { rejections } = this.sources;
    const counter = new Counter({
      name: 'holdfast_refusals_total',
      help: 'Callers and requests that were rejected by access control or rate limits, by cause.',
      labelNames: ['cause'],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [cause, count] of rejections()) this.inc({ cause }, count);
      },
    });
    void counter;
  }

  private addStorageErrors(): void {
    const { shardNames, leaseRenewalErrors, backupPollErrors, keySyncErrors } = this.sources;
    const counter = new Counter({
      name: 'holdfast_lease_renewal_errors_total',
      help: "Failed attempts to renew the lease of a worker's term on the shard.",
      labelNames: ['shard'],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const shard of shardNames)
          if (shard !== '') this.inc({ shard }, leaseRenewalErrors?.(shard) ?? 0);
      },
    });
    void counter;
    this.addTotal(
      'holdfast_backup_poll_errors_total',
      'Polls of the data folder for backup requests in which a file operation failed.',
      () => backupPollErrors?.() ?? 0,
    );
    this.addTotal(
      'holdfast_key_sync_errors_total',
      "Failed attempts to read or repair a shard's copy of the stored API keys.",
      () => keySyncErrors?.() ?? 0,
    );
  }

  private addBalancing(): void {
    const { balancing } = this.sources;
    this.addTotal(
      'holdfast_balance_move_requests_total',
      'WebSocket clients that were asked to move to a process with fewer.',
      () => balancing?.moveRequests ?? 0,
    );
    this.addTotal(
      'holdfast_balance_http_closes_total',
      'HTTP connections that were ended after a response to even out the load.',
      () => balancing?.httpCloses ?? 0,
    );
    this.addTotal(
      'holdfast_balance_errors_total',
      'Failed attempts to learn the load of the other processes.',
      () => balancing?.errors ?? 0,
    );
  }

  /** Adds a counter without labels. */
  private addTotal(name: string, help: string, count: () => number): void {
    const counter = new Counter({
      name,
      help,
      registers: [this.registry],
      collect() {
        this.reset();
        this.inc(count());
      },
    });
    void counter;
  }

  private addGeneralPath(): void {
    const { workers } = this;
    const counts = Object.entries(Reason).map(
      ([name, reason]) => [name, () => total(workers, (worker) => worker.generalPath(reason))] as const,
    );
    this.addCounter('holdfast_general_path_total', GENERAL_PATH_HELP, 'reason', Object.fromEntries(counts));
  }

  private addClaims(): void {
    const { writers, sockets } = this.sources;
    this.addHistogram('holdfast_wait_seconds', 'How long granted claims had waited.', SPAN_BOUNDS_MS, 1_000, [
      { labels: {}, add: (sum) => writers.forEach((writer) => writer.addWaits(sum)) },
    ]);
    this.addHistogram(
      'holdfast_hold_seconds',
      'How long ended claims had been held.',
      SPAN_BOUNDS_MS,
      1_000,
      [{ labels: {}, add: (sum) => writers.forEach((writer) => writer.addHolds(sum)) }],
    );
    this.addHistogram(
      'holdfast_slot_move_seconds',
      'How long slots were paused while they moved to another shard.',
      DURATION_BOUNDS_MS,
      1_000,
      [{ labels: {}, add: (sum) => writers.forEach((writer) => writer.addMoves(sum)) }],
    );
    this.addGauge('holdfast_held', 'Claims held now, in the slots this process owns.', () =>
      this.overShards((worker, shard) => worker.held(shard)),
    );
    this.addGauge('holdfast_waiters', 'Claims waiting now, in the slots this process owns.', () =>
      this.overShards((worker, shard) => worker.waiters(shard)),
    );
    this.addGauge(
      'holdfast_oldest_wait_seconds',
      'The longest wait now, in the slots this process owns. Standby waiters do not count.',
      () => oldestWaitMsOf(this.workers) / 1_000,
    );
    this.addGauge(
      'holdfast_longest_ttl_seconds',
      'The longest TTL of a claim or session that was granted or renewed since the start.',
      () => Math.max(0, ...writers.map(({ longestTtlMs }) => longestTtlMs)) / 1_000,
    );
    this.addGauge('holdfast_sockets', 'Open WebSockets.', sockets);
  }

  private addLoopDelays(): void {
    const series = (thread: string, writers: readonly WorkerCounters[]): Series => ({
      labels: { thread },
      add: (sum) => writers.forEach((writer) => writer.addLoopDelays(sum)),
    });
    const { workers } = this;
    const front = this.sources.writers.filter((writer) => !workers.includes(writer));
    this.addHistogram(
      'holdfast_event_loop_delay_seconds',
      'Event loop delay of the main thread and of the workers.',
      DURATION_BOUNDS_MS,
      1_000,
      [series('main', front), series('lane', workers)],
    );
  }

  private addStandby(): void {
    const { workers } = this;
    this.addShardGauge(
      'holdfast_standby_slots',
      'Slots of other processes that this process has a copy of.',
      (shard) => total(workers, (worker) => worker.standby(shard).slots),
    );
    this.addShardGauge(
      'holdfast_standby_lag_seconds',
      'How long a standby copy in this process has been missing or behind its journal.',
      (shard) => Math.max(0, ...workers.map((worker) => worker.standby(shard).lagMs)) / 1_000,
    );
  }

  private addShards(): void {
    const { workers } = this;
    const { shardNames } = this.sources;
    this.addShardGauge(
      'holdfast_shard_up',
      '1 while every worker of this process can reach the shard.',
      (shard) => (workers.length > 0 && workers.every((worker) => worker.up(shard)) ? 1 : 0),
    );
    this.addShardGauge(
      'holdfast_slots_owned',
      'Slots of the shard that this process owns. Alert only on the sum.',
      (shard) => total(workers, (worker) => worker.slotsOwned(shard)),
    );
    this.addGauge('holdfast_slots', 'Total number of slots in the cluster.', () => this.sources.slots);
    this.addGauge(
      'holdfast_slots_unowned',
      'Slots that have had no owner for longer than a failover takes, as this process sees it.',
      () => this.sources.unownedSlots?.() ?? 0,
    );
    this.addLeaders();
    this.addShardFaults();
    this.addHealth();
    this.addUpgrade();
    this.addEvictions();
    this.addStandby();
    const series =
      (add: (worker: WorkerCounters, shard: number, sum: Float64Array) => void) => (): Series[] =>
        shardNames.flatMap((name, shard) => {
          if (name === '') return [];
          return [
            { labels: { shard: name }, add: (sum) => workers.forEach((worker) => add(worker, shard, sum)) },
          ];
        });
    this.addHistogram(
      'holdfast_commit_duration_seconds',
      'Time from sending a commit to the shard to receiving its response.',
      DURATION_BOUNDS_MS,
      1_000,
      series((worker, shard, sum) => worker.addCommitDurations(shard, sum)),
    );
    this.addHistogram(
      'holdfast_commit_ops',
      'Operations that one commit made durable.',
      COMMIT_OPS_BOUNDS,
      1,
      series((worker, shard, sum) => worker.addCommitOps(shard, sum)),
    );
  }

  private addShardFaults(): void {
    const { workers } = this;
    const shards = () => [...this.sources.shardNames.entries()].filter(([, name]) => name !== '');
    const failing = new Gauge({
      name: 'holdfast_background_task_failing',
      help: '1 while a background task of this process, such as compaction, keeps failing on the shard.',
      labelNames: ['shard', 'task'],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [number, shard] of shards()) {
          const tasks = workers.flatMap((worker) => worker.failingTasks(number));
          for (const task of workers[0]?.tasks() ?? [])
            this.set({ shard, task }, tasks.includes(task) ? 1 : 0);
        }
      },
    });
    void failing;
    this.addShardGauge(
      'holdfast_compaction_lag_seconds',
      "How long the latest compaction of the shard's history took, or has taken so far. 0 if another process compacts.",
      (shard) => Math.max(0, ...workers.map((worker) => worker.compactionLagMs(shard))) / 1_000,
    );
    this.addShardCounter(
      'holdfast_commits_too_large_total',
      'Commits that etcd, or a proxy in front of it, rejected for their size.',
      [{ read: (worker, shard) => worker.commitsTooLarge(shard) }],
    );
    this.addShardCounter(
      'holdfast_commits_abandoned_total',
      'Commits that could never succeed. Each ended the term of its worker.',
      [{ read: (worker, shard) => worker.commitsAbandoned(shard) }],
    );
    this.addShardCounter(
      'holdfast_commit_log_failures_total',
      "Times that a worker found an embedded shard's commit log deleted, replaced or unwritable.",
      [{ read: (worker, shard) => worker.logFailures(shard) }],
    );
    this.addShardCounter(
      'holdfast_commits_resent_total',
      'Pipelined commits that failed and had to be sent again, usually because etcd reordered them.',
      [{ read: (worker, shard) => worker.commitsResent(shard) }],
    );
  }

  private addUpgrade(): void {
    const { upgrade = () => ({ isFinal: true, outdated: 0 }) } = this.sources;
    this.addGauge('holdfast_upgrade_final', '1 once the previous release can no longer start.', () =>
      Number(upgrade().isFinal),
    );
    this.addGauge(
      'holdfast_outdated_processes',
      'Running processes that are older than the previous release.',
      () => upgrade().outdated,
    );
  }

  private addHealth(): void {
    const { health } = this.sources;
    this.addGauge(
      'holdfast_yielded',
      '1 while this process takes no slots because of failing links or shards.',
      () => Math.min(1, health?.().yielded.size ?? 0),
    );
    this.addGauge('holdfast_cut_off', '1 while this process sends its clients to other processes.', () =>
      Number(health?.().cutOff !== undefined),
    );
  }

  private addEvictions(): void {
    this.addShardCounter(
      'holdfast_evictions_total',
      'Times that this process ended the terms of another one on the shard before their leases expired.',
      EVICTION_CAUSES.map((cause) => ({
        labels: { cause },
        read: (worker, shard) => worker.evictions(shard, cause),
      })),
    );
    this.addShardCounter(
      'holdfast_eviction_errors_total',
      'Calls to the shard that failed while this process tried to evict another one.',
      [{ read: (worker, shard) => worker.evictionErrors(shard) }],
    );
  }

  /** Adds a counter that has each of `series` for every shard, summed over the workers. */
  private addShardCounter(name: string, help: string, series: readonly ShardSeries[]): void {
    const { workers } = this;
    const { shardNames } = this.sources;
    const counter = new Counter({
      name,
      help,
      labelNames: ['shard', ...Object.keys(series[0].labels ?? {})],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [number, shard] of shardNames.entries())
          for (const { labels, read } of shard === '' ? [] : series)
            this.inc(
              { shard, ...labels },
              total(workers, (worker) => read(worker, number)),
            );
      },
    });
    void counter;
  }

  /** Only one process of the cluster knows the leader of a shard. */
  private addLeaders(): void {
    const { workers } = this;
    const { shardNames, regionsOf } = this.sources;
    const gauge = new Gauge({
      name: 'holdfast_shard_leader_away',
      help: "1 while the leader of a shard's etcd is in a different region than the owners of its slots. The region label is the leader's.",
      labelNames: ['shard', 'region'],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [number, shard] of shardNames.entries())
          for (const worker of shard === '' ? [] : workers) {
            const { region, isAway } = worker.leader(number);
            if (region > 0) this.set({ shard, region: regionsOf(shard)[region - 1] }, isAway ? 1 : 0);
          }
      },
    });
    void gauge;
  }

  private addCache(counts: () => CacheCounts): void {
    const { workers } = this;
    this.addGauge('holdfast_cache_up', '1 while Redis can be used for cached reads.', () =>
      counts().isUp ? 1 : 0,
    );
    this.addCounter(
      'holdfast_cache_hits_total',
      'Cached reads served without contacting the owner of the lock, by source.',
      'source',
      {
        memory: () => counts().recentHits + total(workers, (worker) => worker.memoryReads),
        redis: () => counts().hits,
      },
    );
    this.addCounter(
      'holdfast_cache_misses_total',
      'Cached reads served by the owner of the lock because Redis had no entry or was unavailable.',
      'reason',
      { absent: () => counts().misses, unavailable: () => counts().unavailable },
    );
    this.addCounter('holdfast_cache_errors_total', 'Calls to Redis that failed or took too long.', 'call', {
      read: () => counts().failedReads,
      write: () => counts().failedWrites,
    });
    const result = (name: string) => (): number => counts().checks?.[name] ?? 0;
    this.addCounter(
      'holdfast_cache_checks_total',
      'Cached reads that were verified against the owner of the lock. "different" and "old" indicate a bug.',
      'result',
      { same: result('same'), newer: result('newer'), different: result('different'), old: result('old') },
    );
  }

  /** Adds a counter with one label, and a function that reads the count for each of its values. */
  private addCounter(
    name: string,
    help: string,
    label: string,
    counts: Readonly<Record<string, () => number>>,
  ): void {
    const counter = new Counter({
      name,
      help,
      labelNames: [label],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [value, count] of Object.entries(counts)) this.inc({ [label]: value }, count());
      },
    });
    void counter;
  }

  private overShards(read: (worker: WorkerCounters, shard: number) => number): number {
    let sum = 0;
    for (const worker of this.workers)
      for (let shard = 0; shard < worker.shardNames.length; shard++) sum += read(worker, shard);
    return sum;
  }

  private addGauge(name: string, help: string, read: () => number): void {
    const gauge = new Gauge({
      name,
      help,
      registers: [this.registry],
      collect() {
        this.set(read());
      },
    });
    void gauge;
  }

  private addShardGauge(name: string, help: string, read: (shard: number) => number): void {
    const { shardNames } = this.sources;
    const gauge = new Gauge({
      name,
      help,
      labelNames: ['shard'],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [number, shard] of shardNames.entries())
          if (shard !== '') this.set({ shard }, read(number));
      },
    });
    void gauge;
  }

  /**
   * The Histogram of prom-client can only observe single values, so this object
   * implements the two calls that its registry makes. `perUnit` converts the
   * bounds to the unit of the metric.
   */
  private addHistogram(
    name: string,
    help: string,
    bounds: readonly number[],
    perUnit: number,
    series: readonly Series[] | (() => readonly Series[]),
  ): void {
    const get = async () => ({
      name,
      help,
      type: 'histogram',
      aggregator: 'sum',
      values: (typeof series === 'function' ? series() : series).flatMap((one) =>
        histogramLines(name, bounds, perUnit, one),
      ),
    });
    this.registry.registerMetric({ name, get } as unknown as Metric);
  }
}

function histogramLines(name: string, bounds: readonly number[], perUnit: number, series: Series): object[] {
  const sum = new Float64Array(histogramSize(bounds));
  series.add(sum);
  const lines: object[] = [];
  let count = 0;
  bounds.forEach((bound, bucket) => {
    count += sum[bucket];
    lines.push({
      metricName: `${name}_bucket`,
      labels: { ...series.labels, le: bound / perUnit },
      value: count,
    });
  });
  count += sum[bounds.length];
  lines.push({ metricName: `${name}_bucket`, labels: { ...series.labels, le: '+Inf' }, value: count });
  lines.push({ metricName: `${name}_sum`, labels: series.labels, value: sum[bounds.length + 1] / perUnit });
  lines.push({ metricName: `${name}_count`, labels: series.labels, value: count });
  return lines;
}

function total(writers: readonly WorkerCounters[], read: (writer: WorkerCounters) => number): number {
  let sum = 0;
  for (const writer of writers) sum += read(writer);
  return sum;
}
