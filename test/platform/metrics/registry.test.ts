import { describe, expect, it } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { WorkerCounters } from '../../../src/platform/metrics/counters.ts';
import { Metrics } from '../../../src/platform/metrics/registry.ts';
import { Kind } from '../../../src/platform/op.ts';

const SHARDS = ['s0', 's1'];

function writer(shards: readonly string[] = SHARDS): WorkerCounters {
  return new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(shards.length)), shards);
}

/** Parses the samples of a page: `name{labels}` → value. */
async function scrape(metrics: Metrics): Promise<Map<string, number>> {
  const samples = new Map<string, number>();
  for (const line of (await metrics.metricsText()).split('\n')) {
    if (line === '' || line.startsWith('#')) continue;
    const space = line.lastIndexOf(' ');
    samples.set(line.slice(0, space), Number(line.slice(space + 1)));
  }
  return samples;
}

describe('Metrics', () => {
  it('counts dropped spans only if tracing is on', async () => {
    const sources = {
      writers: [writer()],
      shardNames: SHARDS,
      slots: 4_096,
      regionsOf: () => [],
      sockets: () => 0,
      rejections: () => [],
    };
    const traced = new Metrics({ ...sources, spansDropped: () => 3 });
    expect(await traced.metricsText()).toContain('\nholdfast_spans_dropped_total 3\n');
    expect(await new Metrics(sources).metricsText()).not.toContain('holdfast_spans_dropped_total');
  });

  it('counts failed lease renewals by shard, and failed polls for backups', async () => {
    const samples = await scrape(
      new Metrics({
        writers: [writer(), writer()],
        shardNames: SHARDS,
        slots: 4_096,
        regionsOf: () => [],
        sockets: () => 0,
        rejections: () => [],
        leaseRenewalErrors: (shard) => (shard === 's1' ? 2 : 0),
        backupPollErrors: () => 3,
      }),
    );
    expect(samples.get('holdfast_lease_renewal_errors_total{shard="s0"}')).toBe(0);
    expect(samples.get('holdfast_lease_renewal_errors_total{shard="s1"}')).toBe(2);
    expect(samples.get('holdfast_backup_poll_errors_total')).toBe(3);
  });

  it('has every name of the public surface from the start', async () => {
    const text = await new Metrics({
      writers: [writer()],
      shardNames: SHARDS,
      slots: 4_096,
      regionsOf: () => ['us', 'eu'],
      sockets: () => 0,
      rejections: () => [],
    }).metricsText();
    for (const [name, type] of [
      ['holdfast_ops_total', 'counter'],
      ['holdfast_general_path_total', 'counter'],
      ['holdfast_op_duration_seconds', 'histogram'],
      ['holdfast_wait_seconds', 'histogram'],
      ['holdfast_hold_seconds', 'histogram'],
      ['holdfast_slot_move_seconds', 'histogram'],
      ['holdfast_longest_ttl_seconds', 'gauge'],
      ['holdfast_held', 'gauge'],
      ['holdfast_waiters', 'gauge'],
      ['holdfast_oldest_wait_seconds', 'gauge'],
      ['holdfast_shard_up', 'gauge'],
      ['holdfast_commit_duration_seconds', 'histogram'],
      ['holdfast_commit_ops', 'histogram'],
      ['holdfast_slots', 'gauge'],
      ['holdfast_slots_owned', 'gauge'],
      ['holdfast_standby_slots', 'gauge'],
      ['holdfast_standby_lag_seconds', 'gauge'],
      ['holdfast_compaction_lag_seconds', 'gauge'],
      ['holdfast_sockets', 'gauge'],
      ['holdfast_event_loop_delay_seconds', 'histogram'],
    ]) {
      expect(text).toContain(`# TYPE ${name} ${type}\n${name}`);
    }
    expect(text).toContain('process_cpu_seconds_total');
  });

  it('adds up the workers and the front', async () => {
    const front = writer([]);
    const [a, b] = [writer(), writer()];
    const metrics = new Metrics({
      writers: [front, a, b],
      shardNames: SHARDS,
      slots: 4_096,
      regionsOf: () => ['us', 'eu'],
      sockets: () => 7,
      rejections: () => [['right', 3]],
    });
    front.countOp(Kind.acquire, CODES.bad_request.wire, 2);
    a.countOp(Kind.acquire, 0, 3);
    b.countOp(Kind.acquire, 0, 4);
    b.countOp(Kind.acquire, CODES.lock_held.wire);
    for (const [worker, held] of [
      [a, 10],
      [b, 20],
    ] as const) {
      worker.setHeld(0, held);
      worker.setHeld(1, held + 1);
      worker.setWaiters(1, 1);
      worker.setSlotsOwned(1, held * 100);
      worker.setUp(0, true);
    }
    a.setUp(1, true);
    b.setLeader(1, 2, true);
    for (const ttlMs of [30_000, 600_000, 1_000]) b.sawTtl(ttlMs);
    let samples = await scrape(metrics);
    expect(samples.get('holdfast_ops_total{op="acquire",code="ok"}')).toBe(7);
    expect(samples.get('holdfast_ops_total{op="acquire",code="lock_held"}')).toBe(1);
    expect(samples.get('holdfast_ops_total{op="acquire",code="bad_request"}')).toBe(2);
    expect(samples.get('holdfast_ops_total{op="release",code="ok"}')).toBe(0);
    expect(samples.get('holdfast_held')).toBe(62);
    expect(samples.get('holdfast_waiters')).toBe(2);
    expect(samples.get('holdfast_longest_ttl_seconds')).toBe(600);
    expect(samples.get('holdfast_slots_owned{shard="s1"}')).toBe(3000);
    expect(samples.get('holdfast_shard_up{shard="s0"}')).toBe(1);
    expect(samples.get('holdfast_shard_up{shard="s1"}')).toBe(0);
    expect(samples.get('holdfast_slots')).toBe(4_096);
    const leaders = [...samples].filter(([name]) => name.startsWith('holdfast_shard_leader_away'));
    expect(leaders).toEqual([['holdfast_shard_leader_away{shard="s1",region="eu"}', 1]]);
    expect(samples.get('holdfast_sockets')).toBe(7);
    expect(samples.get('holdfast_refusals_total{cause="right"}')).toBe(3);
    a.countOp(Kind.acquire, 0);
    samples = await scrape(metrics);
    expect(samples.get('holdfast_ops_total{op="acquire",code="ok"}')).toBe(8);
  });

  it('gives histograms in seconds, cumulative, with sum and count', async () => {
    const [a, b] = [writer(), writer()];
    const metrics = new Metrics({
      writers: [a, b],
      shardNames: SHARDS,
      slots: 4_096,
      regionsOf: () => ['us', 'eu'],
      sockets: () => 0,
      rejections: () => [],
    });
    a.recordDuration(Kind.renew, 0.2);
    a.recordDuration(Kind.renew, 2.5);
    b.recordDuration(Kind.renew, 20_000);
    b.recordCommit(1, 4, 64);
    a.recordHold(1_500);
    const samples = await scrape(metrics);
    const name = 'holdfast_op_duration_seconds';
    expect(samples.get(`${name}_bucket{op="renew",le="0.00025"}`)).toBe(1);
    expect(samples.get(`${name}_bucket{op="renew",le="0.003"}`)).toBe(2);
    expect(samples.get(`${name}_bucket{op="renew",le="10"}`)).toBe(2);
    expect(samples.get(`${name}_bucket{op="renew",le="+Inf"}`)).toBe(3);
    expect(samples.get(`${name}_count{op="renew"}`)).toBe(3);
    expect(samples.get(`${name}_sum{op="renew"}`)).toBeCloseTo(20.0027, 6);
    expect(samples.get('holdfast_commit_duration_seconds_bucket{shard="s1",le="0.004"}')).toBe(1);
    expect(samples.get('holdfast_commit_ops_bucket{shard="s1",le="50"}')).toBe(0);
    expect(samples.get('holdfast_commit_ops_bucket{shard="s1",le="100"}')).toBe(1);
    expect(samples.get('holdfast_commit_ops_count{shard="s0"}')).toBe(0);
    expect(samples.get('holdfast_hold_seconds_sum')).toBe(1.5);
  });

  it('exports server errors at 0, so that a rate includes the first ones', async () => {
    const samples = await scrape(
      new Metrics({
        writers: [writer()],
        shardNames: SHARDS,
        slots: 4_096,
        regionsOf: () => [],
        sockets: () => 0,
        rejections: () => [],
      }),
    );
    expect(samples.get('holdfast_ops_total{op="acquire",code="outcome_unknown"}')).toBe(0);
    expect(samples.has('holdfast_ops_total{op="acquire",code="lock_held"}')).toBe(false);
  });

  it('separates the event loop of the main thread from the event loops of the workers', async () => {
    const [main, worker] = [writer([]), writer()];
    main.recordLoopDelay(2);
    worker.recordLoopDelay(50);
    const samples = await scrape(
      new Metrics({
        writers: [main, worker],
        shardNames: SHARDS,
        slots: 4_096,
        regionsOf: () => [],
        sockets: () => 0,
        rejections: () => [],
      }),
    );
    expect(samples.get('holdfast_event_loop_delay_seconds_sum{thread="main"}')).toBe(0.002);
    expect(samples.get('holdfast_event_loop_delay_seconds_sum{thread="lane"}')).toBe(0.05);
  });

  it('labels with ops, codes, causes, reasons, resources, shards, tasks and threads only', async () => {
    const worker = writer();
    worker.setFailing(0, 'compaction', false);
    const metrics = new Metrics({
      writers: [worker],
      shardNames: SHARDS,
      slots: 4_096,
      regionsOf: () => ['us', 'eu'],
      sockets: () => 0,
      rejections: () => [],
    });
    const labels = new Set<string>();
    for (const sample of (await scrape(metrics)).keys()) {
      if (!sample.startsWith('holdfast_')) continue;
      for (const match of sample.matchAll(/(\w+)="/g)) labels.add(match[1]);
    }
    expect([...labels].sort()).toEqual([
      'cause',
      'code',
      'le',
      'op',
      'reason',
      'resource',
      'shard',
      'task',
      'thread',
    ]);
  });
});
