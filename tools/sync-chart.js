/**
 * Copies the files that the Helm chart shares with the rest of deploy/ into the chart. Helm reads nothing
 * outside a chart's folder, and npm packages can't contain links.
 *
 *   node tools/sync-chart.js [--check]     change nothing, and exit with 1 if a copy is outdated
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';

const deploy = new URL('../deploy/', import.meta.url);
const dashboards = readdirSync(new URL('grafana/dashboards', deploy));

/** @type {Record<string, string>} the original of each file in helm/shared */
const ORIGINALS = {
  'alerts.yml': 'prometheus/alerts.yml',
  'autoscaler.yaml': 'kubernetes/base/autoscaler.yaml',
  'etcd.yaml': 'kubernetes/etcd/etcd.yaml',
  'holdfast.yaml': 'kubernetes/base/holdfast.yaml',
  'network.yaml': 'kubernetes/base/network.yaml',
  'pod-monitor.yaml': 'kubernetes/pod-monitor.yaml',
  'recording.yml': 'prometheus/recording.yml',
  'scale-by-rate.yaml': 'kubernetes/scale-by-rate/kustomization.yaml',
  ...Object.fromEntries(dashboards.map((name) => [`dashboards/${name}`, `grafana/dashboards/${name}`])),
};

for (const [name, original] of Object.entries(ORIGINALS)) {
  const copy = new URL(`helm/shared/${name}`, deploy);
  const header = name.endsWith('.json')
    ? ''
    : `# Generated from deploy/${original} by tools/sync-chart.js. Do not edit.\n`;
  const text = header + readFileSync(new URL(original, deploy), 'utf8');
  if (existsSync(copy) && readFileSync(copy, 'utf8') === text) continue;
  if (process.argv.includes('--check')) {
    console.error(`deploy/helm/shared/${name} differs from deploy/${original}: run node tools/sync-chart.js`);
    process.exitCode = 1;
  } else {
    mkdirSync(new URL('.', copy), { recursive: true });
    writeFileSync(copy, text);
  }
}
