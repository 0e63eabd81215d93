/** A real rsyslog with its Elasticsearch output, for tests of deploy/elk. */
import { type ChildProcess, spawn } from 'node:child_process';
import { provideTool, rsyslogModules } from './table.ts';

export interface Rsyslog {
  readonly path: string;
  /** The folder of its modules. */
  readonly modules: string;
}

/** @throws Error: the message lists what was tried */
export async function provideRsyslog(): Promise<Rsyslog> {
  const { path } = await provideTool('rsyslog');
  return { path, modules: rsyslogModules(path)! };
}

/** Starts rsyslog in the foreground with this configuration file. */
export function startRsyslog({ path, modules }: Rsyslog, config: string, pidFile: string): ChildProcess {
  return spawn(path, ['-n', '-f', config, '-i', pidFile, '-M', modules], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}
