/** The metrics of certificates and other secrets, for the server and the audit sink. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { SecretWatcher } from '../secrets/watcher.ts';

export function addSecretMetrics(registry: Registry, watcher: SecretWatcher): void {
  registry.registerMetric(
    new Gauge({
      name: 'holdfast_certificate_expiry_timestamp_seconds',
      help: 'When a certificate in use expires, in seconds since the epoch.',
      labelNames: ['certificate'],
      registers: [],
      collect() {
        this.reset();
        for (const { expiries } of watcher.report())
          for (const [certificate, ms] of Object.entries(expiries)) this.set({ certificate }, ms / 1_000);
      },
    }),
  );
  registry.registerMetric(
    new Counter({
      name: 'holdfast_secret_reload_errors_total',
      help: 'Failed attempts to load a secret whose files have changed.',
      labelNames: ['secret'],
      registers: [],
      collect() {
        this.reset();
        for (const { name, failures } of watcher.report()) this.inc({ secret: name }, failures);
      },
    }),
  );
}
