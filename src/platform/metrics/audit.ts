/** Audit trail metrics of a server process. */
import { Counter, Gauge, type Registry } from 'prom-client';

export interface AuditStage {
  readonly stage: string;
  readonly errors: number;
  /** 0 while the stage works. */
  readonly stuckMs: number;
}

export function addAuditMetrics(registry: Registry, stages: () => readonly AuditStage[]): void {
  const common = { labelNames: ['stage'], registers: [registry] };
  const stuck = new Gauge({
    ...common,
    name: 'holdfast_audit_stuck_seconds',
    help: 'How long a stage of the audit trail has been failing; 0 while it works.',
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
  void [stuck, errors];
}
