/**
 * Starts the monitoring servers of `holdfast up --observe`. Their files are in `observe/` in the data folder:
 *
 *   prometheus.yml, recording.yml, alerts.yml, alertmanager.yml    from deploy/
 *   *.log                                                          one per server
 */
import { existsSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readShardsFile } from '../../../platform/config/shards.ts';
import { endedBySignals, reportExit } from '../servers/children.ts';
import { poll, startServer, type Supervisor } from '../servers/supervisor.ts';
import type { LocalTls } from '../local-authority.ts';
import { portOrAnyFree } from '../servers/ports.ts';
import type { Say } from '../programs/provide.ts';
import { writeAlertmanagerFile, writeGrafanaFiles, writePrometheusFiles, type Job } from './files.ts';
import { startGrafana } from './grafana.ts';
import { provideProgram } from '../programs/table.ts';

const USUAL_PORTS = {
  prometheus: 9_090,
  alertmanager: 9_093,
  node_exporter: 9_100,
  redis_exporter: 9_121,
  grafana: 3_000,
} as const;
type ServerName = Exclude<keyof typeof USUAL_PORTS, 'grafana'>;
/** The limit for the metrics that Prometheus keeps on disk. */
const HISTORY_SIZE = '512MB';

export interface Observed {
  /** The ports of the processes of Holdfast. */
  readonly processes: readonly number[];
  readonly tls: LocalTls | undefined;
  readonly shardsFile: string;
  /** The URL of the Redis for cached reads, if there is one. */
  readonly redis: string | undefined;
  /** HOST:PORT of the audit sink's metrics, if there is a sink. */
  readonly sink: string | undefined;
}

export interface LocalObservers {
  stop(): Promise<void>;
}

/** Rejects if Prometheus is not available. Any other server that is not available is reported and skipped. */
export async function startLocalObservers(
  folder: string,
  observed: Observed,
  say: Say,
): Promise<LocalObservers> {
  const own = join(folder, 'observe');
  mkdirSync(own, { recursive: true });
  const observers = new Observers(own, say);
  return endedBySignals(async () => {
    try {
      await observers.start(observed);
      return observers;
    } catch (error) {
      await observers.stop();
      throw error;
    }
  });
}

class Observers implements LocalObservers {
  private readonly folder: string;
  private readonly say: Say;
  private readonly servers: Supervisor[] = [];

  constructor(folder: string, say: Say) {
    this.folder = folder;
    this.say = say;
  }

  async start(observed: Observed): Promise<void> {
    const alertmanager = await this.startAlertmanager();
    const jobs = { ...jobsOf(observed), ...(await this.startExporters(observed)) };
    const prometheus = await this.startPrometheus(alertmanager, jobs);
    await this.startGrafana(observed, prometheus);
  }

  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()));
  }

  private startAlertmanager(): Promise<string | undefined> {
    const config = writeAlertmanagerFile(this.folder);
    return this.runIfPossible('alertmanager', '/-/ready', (address) => [
      `--config.file=${config}`,
      `--storage.path=${join(this.folder, 'alertmanager')}`,
      `--web.listen-address=${address}`,
      // An empty address disables the port for other Alertmanagers, which would listen on all interfaces.
      '--cluster.listen-address=',
    ]);
  }

  private startPrometheus(
    alertmanager: string | undefined,
    jobs: Readonly<Record<string, Job>>,
  ): Promise<string> {
    const config = writePrometheusFiles(this.folder, alertmanager, jobs);
    return this.run('prometheus', '/-/ready', (address, program) => [
      ...pagesOf(program),
      `--config.file=${config}`,
      `--storage.tsdb.path=${join(this.folder, 'prometheus')}`,
      `--storage.tsdb.retention.size=${HISTORY_SIZE}`,
      `--web.listen-address=${address}`,
    ]);
  }

  /** The exporters are the only source of metrics about the machine and Redis. */
  private async startExporters({ redis }: Observed): Promise<Record<string, Job>> {
    const node = await this.runIfPossible('node_exporter', '/metrics', (address) => [
      `--web.listen-address=${address}`,
    ]);
    const ofRedis =
      redis === undefined
        ? undefined
        : await this.runIfPossible('redis_exporter', '/metrics', (address) => [
            `-web.listen-address=${address}`,
            `-redis.addr=${redis}`,
          ]);
    return {
      ...(node !== undefined && { node: { static_configs: [{ targets: [node] }] } }),
      ...(ofRedis !== undefined && { redis: { static_configs: [{ targets: [ofRedis] }] } }),
    };
  }

  private async startGrafana({ processes, tls }: Observed, prometheus: string): Promise<void> {
    const grafana = await provideProgram('grafana', this.say).catch((error: Error) => {
      this.say(`no Grafana: ${error.message}. Its dashboards are in deploy/grafana`);
    });
    if (grafana === undefined) return;
    const home = grafana.path;
    const port = await portOrAnyFree(USUAL_PORTS.grafana);
    const service = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${processes[0]}`;
    const urls = { Prometheus: `http://${prometheus}`, Holdfast: service };
    const provisioning = writeGrafanaFiles(this.folder, urls);
    this.add('Grafana', await startGrafana({ home, folder: this.folder, provisioning, port }));
    this.say(`Grafana: http://127.0.0.1:${port}`);
  }

  private async runIfPossible(
    ...how: [ServerName, string, (address: string, program: string) => string[]]
  ): Promise<string | undefined> {
    try {
      return await this.run(...how);
    } catch (error) {
      this.say(`no ${how[0]}: ${(error as Error).message}`);
      return undefined;
    }
  }

  /** Returns the server's HOST:PORT. */
  private async run(
    name: ServerName,
    readyPath: string,
    argsFor: (address: string, program: string) => string[],
  ): Promise<string> {
    const { path: program, version } = await provideProgram(name, this.say);
    const address = `127.0.0.1:${await portOrAnyFree(USUAL_PORTS[name])}`;
    const server = await startServer({
      name,
      log: join(this.folder, `${name}.log`),
      truncatesLog: true,
      prepare: () => ({ command: program, args: argsFor(address, program) }),
      isReady: async () => (await poll(`http://${address}${readyPath}`)).ok,
    });
    this.add(name, server);
    this.say(`${name} ${version}: http://${address}, pid ${server.pid}`);
    return address;
  }

  private add(name: string, server: Supervisor): void {
    this.servers.push(server);
    reportExit(server.pid, name, `its log is in ${this.folder}`, this.say);
  }
}

/** Debian's Prometheus looks for its web pages in the installed location, even when it is only unpacked. */
function pagesOf(program: string): string[] {
  const folder = join(dirname(program), '..', 'share', 'prometheus', 'web');
  return existsSync(join(folder, 'templates')) ? [`--web.local-assets=${folder}`] : [];
}

function jobsOf({ processes, tls, shardsFile, sink }: Observed): Record<string, Job> {
  const { shards } = readShardsFile(shardsFile);
  return {
    holdfast: {
      static_configs: [{ targets: processes.map((port) => `127.0.0.1:${port}`) }],
      ...(tls !== undefined && { scheme: 'https', tls_config: { ca_file: tls.ca } }),
    },
    etcd: {
      static_configs: shards.map(({ name, endpoints }) => {
        return { targets: endpoints.map((url) => new URL(url).host), labels: { shard: name } };
      }),
    },
    ...(sink !== undefined && { sink: { static_configs: [{ targets: [sink] }] } }),
  };
}
