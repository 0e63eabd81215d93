/** The metrics of admission (api/admission/overload/). */
import { Counter, Gauge, type Registry } from 'prom-client';

export interface ShedCaller {
  /** Empty without keys. */
  readonly principal: string;
  readonly address: string;
  /** One of the caller's connections. */
  readonly connection: string;
  readonly rejected: number;
}

export interface OverloadState {
  readonly queued: number;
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
    help: 'Operations that this process rejected because of overload, by principal.',
    labelNames: ['principal'],
    registers: [],
    collect() {
      this.reset();
      for (const [principal, count] of read().shedByPrincipal) this.inc({ principal }, count);
    },
  });
  registry.registerMetric(queued);
  registry.registerMetric(shed);
}
