/** The metrics of `holdfast audit sink`, for Prometheus. Dashboards and alerts rely on the names. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { collectDefaultMetrics, Counter, Gauge, Registry } from 'prom-client';
import type { HostAndPort } from '../../platform/config/urls/address.ts';
import { LIMITS } from '../../platform/limits.ts';
import { addSecretMetrics } from '../../platform/metrics/secrets.ts';
import type { SecretWatcher } from '../../platform/secrets/watcher.ts';
import type { Intake } from './intake.ts';
import { SINK_STAGES, type SinkHealth } from './retries.ts';
import { within } from '../../platform/clock.ts';

/**
 * Serves `GET /metrics`, `/healthz` and `/readyz` until it is closed.
 *
 * @throws Error if it can't listen on the address
 */
export async function serveMetrics(
  { host, port }: HostAndPort,
  intake: Intake,
  health: SinkHealth,
  secrets: SecretWatcher,
): Promise<{ close(): void }> {
  const registry = registryOf(intake, health);
  addSecretMetrics(registry, secrets);
  const server = createServer((request, response) => {
    if (request.url === '/healthz' || request.url === '/readyz') {
      const waitingFor = request.url === '/readyz' ? health.unready : [];
      response.writeHead(waitingFor.length === 0 ? 200 : 503, { 'content-type': 'application/json' });
      return void response.end(JSON.stringify({ waitingFor }));
    }
    if (request.url !== '/metrics') return void response.writeHead(404).end();
    void registry
      .metrics()
      .then((text) => response.writeHead(200, { 'content-type': registry.contentType }).end(text));
  });
  try {
    await once(server.listen(port, host), 'listening');
  } catch (error) {
    throw new Error(`cannot listen on ${host}:${port}: ${(error as Error).message}`, { cause: error });
  }
  return {
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

function registryOf(intake: Intake, health: SinkHealth): Registry {
  const registry = new Registry();
  const registers = [registry];
  const events = new Counter({
    name: 'holdfast_sink_events_total',
    help: 'Events that this sink sent to PostgreSQL, including duplicates.',
    registers,
    collect() {
      this.reset();
      this.inc(intake.count);
    },
  });
  const lag = new Gauge({
    name: 'holdfast_sink_lag',
    help: 'Events in Kafka that PostgreSQL does not have yet, in the partitions that this sink reads.',
    labelNames: ['partition'],
    registers,
    async collect() {
      const lags = await lagOf(intake);
      this.reset();
      for (const [partition, events] of lags) this.set({ partition }, events);
    },
  });
  void [events, lag];
  addHealth(registry, health);
  collectDefaultMetrics({ register: registry });
  return registry;
}

function addHealth(registry: Registry, health: SinkHealth): void {
  const registers = [registry];
  const lastError = new Gauge({
    name: 'holdfast_sink_last_error_timestamp_seconds',
    help: 'Time of the last failure in each stage of the sink since it started.',
    labelNames: ['what'],
    registers,
    collect() {
      for (const [what, at] of health.failedAt) this.set({ what }, at / 1_000);
    },
  });
  const stuck = new Gauge({
    name: 'holdfast_sink_stuck_seconds',
    help: 'How long a stage of the sink has been failing; 0 while it works.',
    labelNames: ['what'],
    registers,
    collect() {
      const now = performance.now();
      for (const what of SINK_STAGES) {
        const starts = [...health.stuck].filter(({ stage }) => stage === what).map(({ since }) => since);
        this.set({ what }, (now - Math.min(now, ...starts)) / 1_000);
      }
    },
  });
  const lost = new Counter({
    name: 'holdfast_sink_lost_messages_total',
    help: 'Messages that Kafka deleted before the sink had read them.',
    labelNames: ['topic'],
    registers,
    collect() {
      this.reset();
      for (const [topic, count] of health.lost) this.inc({ topic }, count);
    },
  });
  const overdue = new Gauge({
    name: 'holdfast_sink_overdue_days',
    help: 'Days that PostgreSQL still has although they are older than its retention.',
    registers,
    collect() {
      this.set(health.overdueDays);
    },
  });
  void [lastError, stuck, lost, overdue];
}

/** Returns no values while Kafka doesn't respond, because a stale number would hide the outage. */
async function lagOf(intake: Intake): Promise<ReadonlyMap<number, number>> {
  const unknown = new Map<number, number>();
  return within(LIMITS.kafkaTimeoutMs, intake.lag(), () => unknown).catch(() => unknown);
}
