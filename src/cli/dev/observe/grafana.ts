/**
 * The Grafana of `holdfast up --observe`. The first of these that exists is used:
 *
 *   HOLDFAST_GRAFANA (its home folder) ─► /usr/share/grafana ─► cache ─► apt-get download, dpkg -x ─► error
 *
 * Debian has no package of it. The last step works where Grafana's own package source is set up.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Child } from '../servers/children.ts';
import { unpackPackage } from '../programs/debian-package.ts';
import { cacheFolder, works, type Say } from '../programs/provide.ts';
import { startServer } from './server.ts';

const PROGRAM = join('bin', 'grafana');
const HOME = join('usr', 'share', 'grafana');

/** Returns the home folder. Throws an Error that says what was tried. */
export async function provideGrafana(say: Say): Promise<string> {
  const named = process.env['HOLDFAST_GRAFANA'];
  if (named !== undefined && named !== '') {
    if (existsSync(join(named, PROGRAM))) return named;
    throw new Error(`HOLDFAST_GRAFANA names ${named}, a folder without ${PROGRAM}`);
  }
  const cache = cacheFolder('grafana');
  const unpacked = join(cache, 'root', HOME);
  const found = [join('/', HOME), unpacked].find((home) => existsSync(join(home, PROGRAM)));
  if (found !== undefined) return found;
  if (!(await works('apt-cache', ['show', 'grafana'])))
    throw new Error('it is not installed, and this machine has no package source for it');
  await unpackPackage({ name: 'grafana', program: join(HOME, PROGRAM), target: join(cache, 'grafana') }, say);
  return unpacked;
}

export interface GrafanaPlan {
  readonly home: string;
  readonly folder: string;
  readonly provisioning: string;
  readonly port: number;
}

/** Everybody who reaches the port of this machine may look at the dashboards. */
export function startGrafana({ home, folder, provisioning, port }: GrafanaPlan): Promise<Child> {
  return startServer({
    name: 'grafana',
    folder,
    program: join(home, PROGRAM),
    args: ['server', '--homepath', home],
    env: {
      GF_SERVER_HTTP_ADDR: '127.0.0.1',
      GF_SERVER_HTTP_PORT: String(port),
      GF_PATHS_DATA: join(folder, 'grafana'),
      GF_PATHS_LOGS: join(folder, 'grafana'),
      GF_PATHS_PLUGINS: join(folder, 'grafana', 'plugins'),
      GF_PATHS_PROVISIONING: provisioning,
      GF_PLUGINS_PREINSTALL: 'yesoreyeram-infinity-datasource',
      GF_AUTH_ANONYMOUS_ENABLED: 'true',
      GF_ANALYTICS_REPORTING_ENABLED: 'false',
    },
    readyUrl: `http://127.0.0.1:${port}/api/health`,
  });
}
