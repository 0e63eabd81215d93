/** The external programs of `holdfast up`, one row each. Tests have more in harness/servers/programs/table.ts. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { libraryFolders } from './debian-package.ts';
import { works, type Say } from './provide.ts';
import { printsVersion, provide, type Binary, type Program, type Source } from './provisioner.ts';
import { debian, goBuild, installed, maven, requireJava } from './sources.ts';

const ETCD_MAIN = `package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
`;

export const ETCD_VERSION = '3.6.18';

/** Debian installs each major version of PostgreSQL in a subfolder of this folder. */
const POSTGRES_HOME = '/usr/lib/postgresql';
const GRAFANA_HOME = '/usr/share/grafana';

export const PROGRAMS = {
  etcd: {
    title: 'etcd',
    variable: 'HOLDFAST_ETCD',
    probe: printsVersion(/etcd Version: (\d+\.\d+\.\d+)/),
    sources: [
      { ...installed('etcd'), minVersion: '3.5' },
      // 3.7 is no faster for Holdfast. Older versions are slower and lose leases, so they are the last resort.
      builtEtcd(ETCD_VERSION),
      installed('etcd'),
      debian('etcd-server', 'usr/bin/etcd', { folder: 'etcd-package' }),
    ],
  },
  haproxy: {
    title: 'HAProxy',
    variable: 'HOLDFAST_HAPROXY',
    probe: printsVersion(/HA-?Proxy version (\d+\.\d+[\w.]*)/, ['-v']),
    // The configuration uses retries by status (since 2.0) and the health check syntax of 2.2.
    minVersion: '2.4',
    sources: [
      // Distributions install it in sbin, which is not in most users' PATH.
      installed('haproxy', '/usr/sbin/haproxy', '/usr/local/sbin/haproxy'),
      debian('haproxy', 'usr/sbin/haproxy'),
    ],
  },
  redis: {
    title: 'redis-server',
    variable: 'HOLDFAST_REDIS_SERVER',
    probe: printsVersion(/(?:Redis|Valkey) server v=([\d.]+)/),
    sources: [installed('redis-server'), debian('redis-server', 'usr/bin/redis-server', { folder: 'redis' })],
  },
  kafka: {
    title: 'Kafka',
    variable: 'HOLDFAST_KAFKA_SERVER',
    folderWith: 'kafka_2.13-….jar',
    probe: async (folder) => /^kafka_2\.13-(.*)\.jar$/m.exec(readdirSync(folder).join('\n'))?.[1],
    requires: () => requireJava('java', '-version'),
    sources: [maven('kafka', '4.4.0', 'org.apache.kafka', 'kafka_2.13')],
  },
  postgres: {
    title: 'PostgreSQL',
    variable: 'HOLDFAST_POSTGRES_SERVER',
    folderWith: 'working postgres and initdb',
    probe: postgresVersion,
    sources: [
      {
        paths: () => [
          ...(process.env['PATH'] ?? '').split(delimiter).filter(Boolean),
          ...postgresFolders('/'),
        ],
      },
      // This package depends on the package of the current major version.
      debian('postgresql', 'usr/bin/psql', {
        // PostgreSQL doesn't run as root, and other users can't read root's cache.
        folder: process.getuid?.() === 0 ? '/var/cache/holdfast/postgresql' : 'postgresql',
        pathsIn: postgresFolders,
      }),
    ],
  },
  s3: {
    title: 'versitygw',
    sources: [goBuild('versitygw', '1.12.0', 'github.com/versity/versitygw/cmd/versitygw')],
  },
  prometheus: monitoringTool('prometheus', 'prometheus'),
  promtool: monitoringTool('promtool', 'prometheus'),
  alertmanager: {
    ...monitoringTool('alertmanager', 'prometheus-alertmanager'),
    // Debian's Alertmanager has no web pages, and works only when it is installed, not just unpacked.
    sources: [
      installed('alertmanager', 'prometheus-alertmanager'),
      goBuild('alertmanager', '0.35.1', 'github.com/prometheus/alertmanager/cmd/alertmanager'),
    ],
  },
  amtool: monitoringTool('amtool', 'prometheus-alertmanager'),
  node_exporter: monitoringTool('node_exporter', 'prometheus-node-exporter', 'prometheus-node-exporter'),
  redis_exporter: monitoringTool('redis_exporter', 'prometheus-redis-exporter', 'prometheus-redis-exporter'),
  grafana: {
    title: 'Grafana',
    variable: 'HOLDFAST_GRAFANA',
    folderWith: 'bin/grafana',
    probe: async (home) => (existsSync(join(home, 'bin', 'grafana')) ? '' : undefined),
    sources: [
      installed(GRAFANA_HOME),
      debian('grafana', 'usr/share/grafana/bin/grafana', {
        pathsIn: (root) => [join(root, GRAFANA_HOME)],
        // Debian has no such package, so this works only where Grafana's own apt source is configured.
        check: async () => {
          if (!(await works('apt-cache', ['show', 'grafana']))) throw new Error('no package source has it');
        },
      }),
    ],
  },
} satisfies Record<string, Program>;

export type ProgramName = keyof typeof PROGRAMS;

/** Finds the program, or installs it into the cache. @throws Error: the message lists what was tried */
export function provideProgram(name: ProgramName, say?: Say): Promise<Binary> {
  return provide(PROGRAMS[name], say);
}

export function builtEtcd(version: string): Source {
  return goBuild('etcd', version, 'go.etcd.io/etcd/server/v3', ETCD_MAIN);
}

/** The row of a program of the Prometheus project. `debianName` is its file name in the Debian package. */
function monitoringTool(name: string, debianPackage: string, debianName = name): Program {
  const file = join('usr', 'bin', debianName);
  const unpacked: Source = debian(debianPackage, file, { pathsIn: (root) => [join(root, file)] });
  return {
    title: name,
    variable: `HOLDFAST_${name.toUpperCase()}`,
    probe: printsVersion(/(?:version|Exporter) (\d+\.\d+\.\d+)?/),
    sources: [installed(...new Set([name, debianName])), unpacked],
  };
}

/** Returns the `bin` folders of Debian's PostgreSQL under `root`, newest version first. */
function postgresFolders(root: string): string[] {
  const home = join(root, POSTGRES_HOME);
  const versions = existsSync(home) ? readdirSync(home) : [];
  return versions.toSorted((a, b) => Number(b) - Number(a)).map((version) => join(home, version, 'bin'));
}

async function postgresVersion(folder: string): Promise<string | undefined> {
  if (!existsSync(join(folder, 'initdb'))) return undefined;
  const options = { env: postgresEnvironment(folder), timeout: 30_000 };
  const { stdout } = await promisify(execFile)(join(folder, 'postgres'), ['--version'], options);
  return /PostgreSQL\) ([\d.]+)/.exec(stdout)?.[1];
}

/** Returns the environment for the programs in `folder`. An unpacked PostgreSQL needs its unpacked libraries. */
export function postgresEnvironment(folder: string): NodeJS.ProcessEnv {
  const end = folder.indexOf(`${POSTGRES_HOME}/`);
  if (end <= 0) return process.env;
  return { ...process.env, LD_LIBRARY_PATH: libraryFolders(folder.slice(0, end)).join(':') };
}
