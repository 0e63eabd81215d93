/** For `describe.skipIf(prometheusMissing)`: true if test/servers/setup.ts found no Prometheus or no Alertmanager. */
export const prometheusMissing =
  (process.env['HOLDFAST_PROMETHEUS_MISSING'] ?? '') !== '' ||
  (process.env['HOLDFAST_ALERTMANAGER_MISSING'] ?? '') !== '';
