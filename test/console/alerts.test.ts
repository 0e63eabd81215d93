/** Tests that the console judges health by the conditions in deploy/prometheus/alerts.yml. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { ALERTS, alertsOf, THRESHOLDS } from '../../src/console/state/alerts.ts';
import { FAULTS, HELD } from '../../src/console/state/rates.ts';
import type { ProcessActivity, Cluster } from '../../src/protocol/responses.ts';
import { CODES } from '../../src/platform/errors.ts';
import { ALERT_WINDOWS_MS, ActivityRecorder } from '../../src/platform/metrics/activity-recorder.ts';
import { activityOf, LATENCY_KINDS } from '../../src/platform/metrics/activity.ts';
import { WorkerCounters } from '../../src/platform/metrics/counters.ts';
import type { CacheCounts } from '../../src/platform/metrics/registry.ts';
import { FAULT_CODES, HELD_CODES } from '../../src/platform/metrics/samples.ts';
import { Kind, KIND_NAMES } from '../../src/platform/op.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';

interface Rule {
  readonly alert?: string;
  readonly record?: string;
  readonly expr: string;
  readonly labels?: { readonly severity: string };
}

const RULES = new Map(
  ['alerts', 'recording']
    .map((name) => readFileSync(join(ROOT, `deploy/prometheus/${name}.yml`), 'utf8'))
    .flatMap((text) => (parse(text) as { groups: { rules: Rule[] }[] }).groups)
    .flatMap(({ rules }) => rules)
    .map((rule) => [rule.alert ?? rule.record!, rule]),
);

describe('the rule files', () => {
  /** The server reports these conditions as problems. */
  const FROM_SERVER = [
    'HoldfastProblem',
    'HoldfastShardDown',
    'HoldfastShardWithoutOwner',
    'HoldfastSlotsWithoutOwner',
    'HoldfastYielded',
    'HoldfastCutOff',
    'HoldfastCertificateExpiring',
    'EtcdMemberDown',
  ];
  /** The console does not receive their metrics. docs/guides/console.md lists them. */
  const NOT_VISIBLE = [
    'HoldfastEvictions',
    'HoldfastOutdatedProcess',
    'HoldfastStandbyBehind',
    'HoldfastQueueing',
    'HoldfastJobFailed',
    'HoldfastFiringsFillingUp',
    'HoldfastAuditDropped',
    'HoldfastSinkBehind',
    'HoldfastSinkFailing',
    'HoldfastSinkLostMessages',
    'HoldfastArchiveOverdue',
    'HoldfastSecretNotReloaded',
    'DiskFull',
    'MemoryFull',
  ];
  const T = THRESHOLDS;
  const window = `[${T.windowMs / 60_000}m]`;
  const rate = (series: string): string => `sum by (job) (rate(${series}${window}))`;
  const latencyOps = LATENCY_KINDS.map((kind) => KIND_NAMES[kind]).join('|');
  const quotaShare = 'etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes';
  /** The console leaves this out, because it has no history of a shard's size. */
  const forecast =
    'min_over_time(predict_linear(etcd_mvcc_db_total_size_in_use_in_bytes[5m], 2 * 3600)[5m:1m]) / etcd_server_quota_backend_bytes';
  /** What the console computes, in PromQL. If a rule changes, change alerts.ts and then this table. */
  const IMPLEMENTED: Readonly<Record<string, string>> = {
    HoldfastDown: 'up{job="holdfast"} == 0',
    HoldfastErrors: `job:holdfast_faults:ratio_rate5m > ${T.faultShare} and job:holdfast_faults:rate5m > ${T.faultsPerMinute} / 60`,
    HoldfastSlow: `job:holdfast_op_duration_seconds:p95_5m > ${T.latencyP95Ms / 1_000}`,
    HoldfastCommitsSlow: `job_shard:holdfast_commit_duration_seconds:p99_5m > ${T.commitP99Ms / 1_000}`,
    HoldfastLeaderAway: 'max by (job, shard, region) (holdfast_shard_leader_away) == 1',
    HoldfastBackgroundTaskFailing: 'max by (job, shard, task) (holdfast_background_task_failing) == 1',
    HoldfastCommitsTooLarge: `sum by (job, shard) (increase(holdfast_commits_too_large_total[${T.tooLargeWindowMs / 60_000}m])) > 0`,
    HoldfastOutcomeUnknown: `${rate('holdfast_ops_total{code="outcome_unknown"}')} > 0`,
    HoldfastOverloaded: `${rate('holdfast_ops_total{code="overloaded"}')} > 0`,
    HoldfastContention: `job:holdfast_contended:ratio_rate5m > ${T.contendedShare} and job:holdfast_contended:rate5m > ${T.contendedPerSecond}`,
    HoldfastLongWait: `max by (job) (holdfast_oldest_wait_seconds) > ${T.longWaitMs / 1_000}`,
    HoldfastCacheDown: 'holdfast_cache_up == 0',
    HoldfastCacheWrong: `sum by (job) (increase(holdfast_cache_checks_total{result=~"different|old"}${window})) > 0`,
    HoldfastAuditStuck: `holdfast_audit_stuck_seconds{stage!="${T.ignoredAuditStage}"} > 0`,
    HoldfastAuditBehind: `holdfast_audit_lag_seconds > ${T.auditLagMs / 1_000}`,
    HoldfastFillingUp: `max by (job, resource, shard) (holdfast_space_used_ratio) > ${T.fillingRatio}`,
    EtcdDatabaseLarge: `${quotaShare} > ${T.quotaShare} or ${quotaShare} and ${forecast} > 0.5`,
    'job:holdfast_ops:rate5m': rate('holdfast_ops_total'),
    'job:holdfast_faults:rate5m': rate(`holdfast_ops_total{code=~"${FAULTS.join('|')}"}`),
    'job:holdfast_faults:ratio_rate5m': 'job:holdfast_faults:rate5m / job:holdfast_ops:rate5m',
    'job:holdfast_op_duration_seconds:p95_5m': `histogram_quantile(0.95, sum by (job, le) (rate(holdfast_op_duration_seconds_bucket{op=~"${latencyOps}"}${window})))`,
    'job_shard:holdfast_commit_duration_seconds:p99_5m': `histogram_quantile(0.99, sum by (job, shard, le) (rate(holdfast_commit_duration_seconds_bucket${window})))`,
    'job:holdfast_contended:rate5m': `${rate('holdfast_ops_total{op="acquire",code=~"lock_held|wait_timeout"}')} + ${rate('holdfast_wait_seconds_count')}`,
    'job:holdfast_contended:ratio_rate5m': `job:holdfast_contended:rate5m / ${rate('holdfast_ops_total{op="acquire"}')}`,
  };

  test('have no alert that the console overlooks, and the console has no other', () => {
    const alerts = [...RULES.values()].flatMap(({ alert }) => alert ?? []);
    expect([...Object.keys(ALERTS), ...FROM_SERVER, ...NOT_VISIBLE].sort()).toEqual(alerts.sort());
  });

  test.each([...new Set([...Object.keys(ALERTS), ...Object.keys(IMPLEMENTED)])])('agree on %s', (name) => {
    const { expr, labels } = RULES.get(name)!;
    expect([expr.trim(), labels?.severity]).toEqual([IMPLEMENTED[name], ALERTS[name]?.severity]);
  });

  test('use the windows and error codes that the server records', () => {
    expect([T.windowMs, T.tooLargeWindowMs]).toEqual(ALERT_WINDOWS_MS);
    expect([FAULTS, HELD]).toEqual([FAULT_CODES, HELD_CODES]);
  });
});

const SELF = { id: 'p1', address: 'a:1', version: '0.3.0', self: true };
const CLUSTER: Cluster = {
  process: { ...SELF, role: 'owner', lanes: 1 },
  pending: { takeovers: 0, handovers: 0, copies: {}, states: {} },
  upgrade: { final: true },
  certificates: [],
  problems: [],
  processes: [SELF],
  lost: [],
  gateways: [],
  unowned: [],
  slots: 10,
  shards: [{ name: 's0', engine: 'etcd', weight: 1, state: 'up', slots: 10, owners: [] }],
};

/** The counters of a process, read as the server reads them. */
class Process {
  readonly counters = new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(1)), ['s0']);
  readonly cache = { isUp: true, checks: { different: 0, old: 0 } };
  readonly stages = [
    { stage: 'kafka', errors: 0, stuckMs: 0, lagMs: 0 },
    { stage: 'refusals', errors: 1, stuckMs: 9_000 },
  ];
  private now = 0;
  private readonly recorder = new ActivityRecorder({ now: () => this.now }, () =>
    activityOf({
      writers: [this.counters],
      shardNames: ['s0'],
      cache: () => this.cache as unknown as CacheCounts,
      audit: () => this.stages,
    }),
  );

  constructor() {
    this.counters.setUp(0, true);
  }

  respond(count: number, kind: number, ms: number, code?: keyof typeof CODES): void {
    this.counters.countOp(kind, code === undefined ? 0 : CODES[code].wire, count);
    for (let i = 0; i < count; i++) this.counters.recordDuration(kind, ms);
  }

  commit(count: number, ms: number): void {
    for (let i = 0; i < count; i++) this.counters.recordCommit(0, ms, 1);
  }

  fill(bytesInUse: number, quotaBytes: number): void {
    this.counters.setSize(0, { bytes: 100, bytesInUse, quotaBytes, noSpace: false });
  }

  pass(minutes: number): void {
    for (let i = 0; i < minutes * 6; i++) {
      this.now += 10_000;
      this.recorder.record();
    }
  }

  get activity(): ProcessActivity {
    return JSON.parse(JSON.stringify({ process: 'p1', ...this.recorder.report() })) as ProcessActivity;
  }

  /** The name of each alert whose condition holds, and the text of other problems. */
  get findings(): string[] {
    const problems = alertsOf(CLUSTER, { processes: [this.activity], missing: [] });
    return problems.map(({ alert, text }) => alert ?? text);
  }
}

type Change = (process: Process) => unknown;

/** After 1,000 fast renewals: a change that just misses the condition, and a further one that meets it. */
const CASES: readonly (readonly [alert: string, harmless: Change, harmful: Change])[] = [
  [
    'HoldfastErrors',
    (p) => p.respond(10, Kind.acquire, 1, 'moving'),
    (p) => p.respond(1, Kind.get, 1, 'internal'),
  ],
  ['HoldfastSlow', (p) => p.respond(52, Kind.release, 60), (p) => p.respond(1, Kind.verify, 60)],
  ['HoldfastCommitsSlow', (p) => [p.commit(100, 1), p.commit(1, 300)], (p) => p.commit(1, 300)],
  ['HoldfastLeaderAway', (p) => p.counters.setLeader(0, 1, false), (p) => p.counters.setLeader(0, 2, true)],
  ['HoldfastBackgroundTaskFailing', () => {}, (p) => p.counters.setFailing(0, 'compaction', true)],
  ['HoldfastCommitsTooLarge', () => {}, (p) => [p.counters.countTooLarge(0), p.pass(14)]],
  [
    'HoldfastOutcomeUnknown',
    (p) => p.respond(99, Kind.get, 1, 'draining'),
    (p) => p.respond(1, Kind.get, 1, 'outcome_unknown'),
  ],
  [
    'HoldfastOverloaded',
    (p) => p.respond(99, Kind.get, 1, 'rate_limited'),
    (p) => p.respond(1, Kind.get, 1, 'overloaded'),
  ],
  [
    'HoldfastContention',
    (p) => [p.respond(40, Kind.acquire, 1), p.respond(40, Kind.acquire, 1, 'lock_held')],
    (p) => p.counters.recordWait(5),
  ],
  [
    'HoldfastLongWait',
    (p) => p.counters.setOldestWait(0, 60_000),
    (p) => p.counters.setOldestWait(0, 60_001),
  ],
  ['HoldfastCacheDown', () => {}, (p) => (p.cache.isUp = false)],
  ['HoldfastCacheWrong', () => {}, (p) => p.cache.checks.old++],
  ['HoldfastAuditStuck', () => {}, (p) => (p.stages[0].stuckMs = 1)],
  ['HoldfastAuditBehind', (p) => (p.stages[0].lagMs = 15_000), (p) => (p.stages[0].lagMs = 15_001)],
  [
    'HoldfastFillingUp',
    (p) => p.counters.setMemoryUse({ ratio: 0.8, isFull: false }),
    (p) => p.counters.setStoreUse(0, { ratio: 0.81, isFull: false }, true),
  ],
  ['EtcdDatabaseLarge', (p) => p.fill(40, 100), (p) => p.fill(41, 100)],
  [
    'Some requests are slow: P99 was 1.8 s in the last 5 minutes.',
    // Acquires can wait for their lock, so their durations say nothing about the service.
    (p) => p.respond(500, Kind.acquire, 2_400),
    (p) => p.respond(22, Kind.renew, 2_400),
  ],
];

test.each(CASES)('%s is reported from its threshold on', (alert, harmless, harmful) => {
  const process = new Process();
  process.respond(1_000, Kind.renew, 1);
  harmless(process);
  expect(process.findings).toEqual([]);
  harmful(process);
  expect(process.findings).toEqual([alert]);
});

test('a few failures of an idle service are no alert', () => {
  const process = new Process();
  process.respond(4, Kind.get, 1, 'internal');
  expect(process.findings).toEqual([]);
  process.respond(2, Kind.get, 1, 'internal');
  expect(process.findings).toEqual(['HoldfastErrors']);
});

test('a problem ends with its window, and a long healthy past does not hide a new one', () => {
  const process = new Process();
  process.respond(100_000, Kind.get, 1);
  process.pass(20);
  process.respond(10, Kind.get, 2_400);
  process.pass(4);
  expect(process.findings).toEqual(['HoldfastSlow']);
  process.pass(2);
  expect(process.findings).toEqual([]);
});

test('a slow second is reported even if the last minutes were fast', () => {
  const activity = { processes: [new Process().activity], missing: [] };
  expect(alertsOf(CLUSTER, activity, 900)).toEqual([]);
  expect(alertsOf(CLUSTER, activity, 2_400)).toMatchObject([
    { text: expect.stringContaining('P99 is 2.4 s') },
  ]);
});

test('a silent process is reported', () => {
  const cluster = {
    ...CLUSTER,
    processes: [SELF, { ...SELF, id: 'p2', address: 'p2:1', self: false, link: 'up' }],
  };
  expect(alertsOf(cluster, { processes: [new Process().activity], missing: ['p2'] })).toEqual([
    { isBad: true, alert: 'HoldfastDown', text: 'The process at p2:1 does not respond.' },
  ]);
});

test('an overload names the callers that are shed', () => {
  const process = new Process();
  process.respond(1, Kind.acquire, 1, 'overloaded');
  process.pass(1);
  const shed = [
    { principal: 'batch', address: '10.0.0.7' },
    { principal: '', address: '10.0.0.8' },
  ];
  expect(alertsOf(CLUSTER, { processes: [{ ...process.activity, shed }], missing: [] })).toMatchObject([
    { alert: 'HoldfastOverloaded', text: expect.stringContaining('from batch at 10.0.0.7, 10.0.0.8.') },
  ]);
});
