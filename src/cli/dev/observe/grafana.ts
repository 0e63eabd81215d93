/** The Grafana of `holdfast up --observe`. */
import { join } from 'node:path';
import { poll, startServer, type Supervisor } from '../servers/supervisor.ts';

export interface GrafanaPlan {
  readonly home: string;
  readonly folder: string;
  readonly provisioning: string;
  readonly port: number;
}

/** Anyone who can reach the port can view the dashboards without logging in. */
export function startGrafana({ home, folder, provisioning, port }: GrafanaPlan): Promise<Supervisor> {
  const env = {
    ...process.env,
    GF_SERVER_HTTP_ADDR: '127.0.0.1',
    GF_SERVER_HTTP_PORT: String(port),
    GF_PATHS_DATA: join(folder, 'grafana'),
    GF_PATHS_LOGS: join(folder, 'grafana'),
    GF_PATHS_PLUGINS: join(folder, 'grafana', 'plugins'),
    GF_PATHS_PROVISIONING: provisioning,
    GF_PLUGINS_PREINSTALL: 'yesoreyeram-infinity-datasource',
    GF_AUTH_ANONYMOUS_ENABLED: 'true',
    GF_ANALYTICS_REPORTING_ENABLED: 'false',
  };
  return startServer({
    name: 'grafana',
    log: join(folder, 'grafana.log'),
    truncatesLog: true,
    prepare: () => ({ command: join(home, 'bin', 'grafana'), args: ['server', '--homepath', home], env }),
    isReady: async () => (await poll(`http://127.0.0.1:${port}/api/health`)).ok,
  });
}
