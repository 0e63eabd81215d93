/**
 * A real rsyslog with its output to Elasticsearch, for tests of deploy/elk. Debian's
 * packages are unpacked once into the cache, not installed.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { unpackPackage } from '../../../src/cli/dev/programs/debian-package.ts';
import { cacheFolder, sayOnStderr } from '../../../src/cli/dev/programs/provide.ts';

const MODULE = 'omelasticsearch.so';

export interface Rsyslog {
  readonly path: string;
  /** The folder of its modules. */
  readonly modules: string;
}

/** Finds rsyslog with the module for Elasticsearch, or unpacks it. Throws an Error that says what was tried. */
export async function provideRsyslog(): Promise<Rsyslog> {
  const installed = modulesIn('/usr/lib');
  if (installed !== undefined) return { path: '/usr/sbin/rsyslogd', modules: installed };
  const path = join(cacheFolder('rsyslog'), 'rsyslogd');
  if (!existsSync(path)) {
    const wanted = { name: 'rsyslog-elasticsearch', program: 'usr/sbin/rsyslogd', target: path };
    await unpackPackage(wanted, sayOnStderr);
  }
  const modules = modulesIn(join(dirname(path), 'root/usr/lib'));
  if (modules === undefined) throw new Error(`the package rsyslog-elasticsearch has no ${MODULE}`);
  return { path, modules };
}

/** Distributions keep modules in `/usr/lib/<architecture>/rsyslog`. */
function modulesIn(folder: string): string | undefined {
  const places = existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name, 'rsyslog')) : [];
  return places.find((place) => existsSync(join(place, MODULE)));
}

/** Starts it in the foreground with this configuration file. */
export function startRsyslog({ path, modules }: Rsyslog, config: string, pidFile: string): ChildProcess {
  return spawn(path, ['-n', '-f', config, '-i', pidFile, '-M', modules], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}
