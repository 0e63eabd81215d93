/** Audit trail metrics of a server process. */
import { Counter, Gauge, type Registry } from 'prom-client';

export interface AuditStage {
  readonly stage: string;
  readonly errors: number;
  /** 0 while the stage works. */
  readonly stuckMs: number;
  /** The age of the oldest event that may be undelivered. Only the stages that read the trail have it. */
  readonly lagMs?: number;
  /** How far its oldest data is beyond its retention, by the wall clock. Only stages that keep events have it. */
  readonly overdueMs?: number;
  /** Only the stage that publishes events has it. */
  readonly published?: number;
  /** Only the stage that trims the shards has them. */
  readonly backlogs?: readonly ShardBacklog[];
}

export interface ShardBacklog {
  readonly shard: string;
  readonly ratio: number;
  readonly droppedBytes: number;
}

export function addAuditMetrics(registry: Registry, stages: () => readonly AuditStage[]): void {
  const common = { labelNames: ['stage'], registers: [registry] };
  const stuck = new Gauge({
    ...common,
    name: 'holdfast_audit_stuck_seconds',
    help: 'How long a stage of the audit trail has been failing; 0 while it works. The stage heads signs the hash chains, and backlog trims the shards.',
    collect() {
      for (const { stage, stuckMs } of stages()) this.set({ stage }, stuckMs / 1_000);
    },
  });
  const errors = new Counter({
    ...common,
    name: 'holdfast_audit_errors_total',
    help: 'Failed attempts in a stage of the audit trail.',
    collect() {
      this.reset();
      for (const { stage, errors: count } of stages()) this.inc({ stage }, count);
    },
  });
  const lag = new Gauge({
    ...common,
    name: 'holdfast_audit_lag_seconds',
    help: 'How far a reader of the audit trail is behind the commits; normally 1 to 2 s.',
    collect() {
      for (const { stage, lagMs } of stages()) if (lagMs !== undefined) this.set({ stage }, lagMs / 1_000);
    },
  });
  const overdue = new Gauge({
    ...common,
    name: 'holdfast_audit_overdue_seconds',
    help: 'How much longer than configured a stage has kept its oldest events, by the wall clock.',
    collect() {
      for (const { stage, overdueMs } of stages())
        if (overdueMs !== undefined) this.set({ stage }, overdueMs / 1_000);
    },
  });
  const sent = new Counter({
    name: 'holdfast_audit_published_total',
    help: 'Audit events that this process has published to Kafka.',
    registers: [registry],
    collect() {
      this.reset();
      for (const { published = 0 } of stages()) this.inc(published);
    },
  });
  void [stuck, errors, lag, overdue, sent];
  addBacklogMetrics(registry, () => stages().flatMap(({ backlogs = [] }) => backlogs));
}

function addBacklogMetrics(registry: Registry, backlogs: () => readonly ShardBacklog[]): void {
  const common = { labelNames: ['shard'], registers: [registry] };
  const ratios = new Gauge({
    ...common,
    name: 'holdfast_audit_backlog_ratio',
    help: 'The unread audit trail of a shard as a share of its limit; 0 while all readers keep up.',
    collect() {
      this.reset();
      for (const { shard, ratio } of backlogs()) this.set({ shard }, ratio);
    },
  });
  const dropped = new Counter({
    ...common,
    name: 'holdfast_audit_dropped_bytes_total',
    help: 'Audit records that this process deleted unread, because the backlog had reached its limit.',
    collect() {
      this.reset();
      for (const { shard, droppedBytes } of backlogs()) this.inc({ shard }, droppedBytes);
    },
  });
  void [ratios, dropped];
}
