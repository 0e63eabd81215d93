/** The metrics of admission (api/admission/overload/). */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { OverloadReason } from './overload-reasons.ts';

const STATES = ['calm', 'queueing', 'shedding', 'easing', 'outage', 'recovering'] as const;
export type AdmissionState = (typeof STATES)[number];
export type ReasonCounts = ReadonlyMap<OverloadReason, number>;

export interface ShedCaller {
  /** Empty without keys. */
  readonly principal: string;
  readonly address: string;
  /** One of the caller's connections. */
  readonly connection: string;
  readonly rejected: number;
}

export interface OverloadState extends ShedTotals {
  readonly name: AdmissionState;
  readonly queued: number;
}

export interface ShedTotals {
  readonly byReason: ReasonCounts;
  readonly shedByPrincipal: ReadonlyMap<string, number>;
  /** The callers that were shed most recently, heaviest first. */
  readonly shedCallers: readonly ShedCaller[];
}

export function addOverloadMetrics(registry: Registry, read: () => OverloadState): void {
  const queued = new Gauge({
    name: 'holdfast_queued_ops',
    help: 'Operations that wait in this process for admission.',
    registers: [],
    collect() {
      this.set(read().queued);
    },
  });
  const shed = new Counter({
    name: 'holdfast_shed_total',
    help: 'Operations that this process rejected because of overload, by principal: empty without keys, and * after 100 principals.',
    labelNames: ['principal'],
    registers: [],
    collect() {
      this.reset();
      for (const [principal, count] of read().shedByPrincipal) this.inc({ principal }, count);
    },
  });
  const reasons = new Counter({
    name: 'holdfast_overloaded_total',
    help: 'Requests that this process rejected with the code overloaded, by reason.',
    labelNames: ['reason'],
    registers: [],
    collect() {
      this.reset();
      for (const [reason, count] of read().byReason) this.inc({ reason }, count);
    },
  });
  const states = new Gauge({
    name: 'holdfast_admission_state',
    help: '1 for the current state of admission, and 0 for the others.',
    labelNames: ['state'],
    registers: [],
    collect() {
      for (const state of STATES) this.set({ state }, Number(state === read().name));
    },
  });
  for (const metric of [queued, shed, reasons, states]) registry.registerMetric<string>(metric);
}
