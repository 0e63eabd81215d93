/** Copies the files of deploy/, with the addresses of the servers on this machine. */
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parse, stringify } from 'yaml';

const DEPLOY = fileURLToPath(new URL('../../../../deploy', import.meta.url));

/** Where one job of Prometheus finds its metrics. */
export interface Targets {
  readonly targets: readonly string[];
  readonly labels?: Readonly<Record<string, string>>;
}

export interface Job {
  readonly static_configs: readonly Targets[];
  readonly scheme?: 'https';
  readonly tls_config?: { readonly ca_file: string };
}

interface PrometheusFile {
  readonly rule_files: readonly string[];
  readonly scrape_configs: readonly ({ readonly job_name: string } & Job)[];
}

/**
 * Writes prometheus.yml and its rule files. Returns the path of prometheus.yml.
 *
 * @param jobs keyed by name; a job of the template that is not listed here is left out
 */
export function writePrometheusFiles(
  folder: string,
  alertmanager: string | undefined,
  jobs: Readonly<Record<string, Job>>,
): string {
  const file = readYaml<PrometheusFile>('prometheus/prometheus.yml');
  for (const name of file.rule_files) copyFileSync(join(DEPLOY, 'prometheus', name), join(folder, name));
  return writeYaml(folder, 'prometheus/prometheus.yml', {
    ...file,
    alerting: {
      alertmanagers: [{ static_configs: [{ targets: alertmanager === undefined ? [] : [alertmanager] }] }],
    },
    scrape_configs: file.scrape_configs.flatMap((job) =>
      jobs[job.job_name] === undefined ? [] : [{ ...job, ...jobs[job.job_name] }],
    ),
  });
}

/** Keeps the routes and inhibitions, but with receivers that send no notifications. */
export function writeAlertmanagerFile(folder: string): string {
  const file = readYaml<{ receivers: readonly { readonly name: string }[] }>('alertmanager/alertmanager.yml');
  const receivers = file.receivers.map(({ name }) => ({ name }));
  return writeYaml(folder, 'alertmanager/alertmanager.yml', { ...file, receivers });
}

interface DataSource {
  readonly name: string;
}

/** Writes Grafana's provisioning folder and returns its path. */
export function writeGrafanaFiles(folder: string, urls: Readonly<Record<string, string>>): string {
  const provisioning = join(folder, 'provisioning');
  for (const part of ['datasources', 'dashboards']) mkdirSync(join(provisioning, part), { recursive: true });
  const sources = readYaml<{ datasources: readonly DataSource[] }>(
    'grafana/provisioning/datasources/holdfast.yml',
  );
  writeYaml(join(provisioning, 'datasources'), 'grafana/provisioning/datasources/holdfast.yml', {
    ...sources,
    datasources: sources.datasources.map((source) => ({ ...source, url: urls[source.name] })),
  });
  const boards = readYaml<{ providers: readonly object[] }>('grafana/provisioning/dashboards/holdfast.yml');
  const options = { path: join(DEPLOY, 'grafana/dashboards') };
  writeYaml(join(provisioning, 'dashboards'), 'grafana/provisioning/dashboards/holdfast.yml', {
    ...boards,
    providers: boards.providers.map((provider) => ({ ...provider, options })),
  });
  return provisioning;
}

function readYaml<Content>(name: string): Content {
  return parse(readFileSync(join(DEPLOY, name), 'utf8')) as Content;
}

/** Writes the file under the same base name that it has in deploy/. */
function writeYaml(folder: string, name: string, content: object): string {
  const path = join(folder, name.slice(name.lastIndexOf('/') + 1));
  writeFileSync(path, `# Written by holdfast up, from deploy/${name}.\n${stringify(content)}`);
  return path;
}
