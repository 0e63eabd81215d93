/** The metrics of the `problems` in `/v1/cluster`. */
import { Counter, Gauge, type Registry } from 'prom-client';

interface Labels {
  readonly code: string;
  readonly severity: string;
}

export interface ProblemSources {
  /** These have a series even at 0. */
  readonly kinds: readonly Labels[];
  current(): readonly Labels[];
  errors(): number;
}

export function addProblemMetrics(registry: Registry, sources: ProblemSources): void {
  registry.registerMetric(
    new Gauge({
      name: 'holdfast_problems',
      help: 'Problems of the cluster that this process knows of, as in /v1/cluster. Take the maximum, not the sum.',
      labelNames: ['code', 'severity'],
      registers: [],
      collect() {
        this.reset();
        for (const { code, severity } of sources.kinds) this.set({ code, severity }, 0);
        for (const { code, severity } of sources.current()) this.inc({ code, severity });
      },
    }),
  );
  registry.registerMetric(
    new Counter({
      name: 'holdfast_health_check_errors_total',
      help: 'Failed attempts to survey the members of a shard, or to learn the problems that other processes have found.',
      registers: [],
      collect() {
        this.reset();
        this.inc(sources.errors());
      },
    }),
  );
}
