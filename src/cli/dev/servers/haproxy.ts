/** Runs HAProxy as a child process, with the configuration of deploy/haproxy/haproxy.cfg. */
import { readFileSync, writeFileSync } from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import { join } from 'node:path';
import type { LocalTls } from '../local-authority.ts';
import type { Binary } from '../programs/provisioner.ts';
import { Supervisor } from './supervisor.ts';

const TEMPLATE = new URL('../../../../deploy/haproxy/haproxy.cfg', import.meta.url);
const READY_RESPONSE_MS = 2_000;

export interface Backend {
  readonly name: string;
  readonly port: number;
}

/**
 * Returns deploy/haproxy/haproxy.cfg with the addresses in its `bind` line and
 * its `server` lines replaced. With `tls`, HAProxy uses TLS on both sides.
 */
export function haproxyConfig(port: number, backends: readonly Backend[], tls?: LocalTls): string {
  const lines = readFileSync(TEMPLATE, 'utf8').split('\n');
  const isServer = (line: string): boolean => /^\s+server /.test(line);
  const front = tls === undefined ? '' : ` ssl crt ${quoted(tls.cert)} alpn http/1.1`;
  const back = tls === undefined ? '' : ` ssl verify required ca-file ${quoted(tls.ca)}`;
  const servers = backends.map((backend) => `    server ${backend.name} 127.0.0.1:${backend.port}${back}`);
  const firstServer = lines.findIndex(isServer);
  const made = lines
    .flatMap((line, i) => (i === firstServer ? servers : isServer(line) ? [] : [line]))
    .map((line) => line.replace(/^(\s+bind ).*$/, (_, bind: string) => `${bind}127.0.0.1:${port}${front}`));
  return `# Written by holdfast up, from deploy/haproxy/haproxy.cfg.\n${made.join('\n')}`;
}

/** HAProxy treats every character between single quotes literally. */
function quoted(path: string): string {
  return `'${path.replaceAll("'", `'\\''`)}'`;
}

export interface HaproxyOptions {
  readonly binary: Binary;
  /** Folder for haproxy.cfg and haproxy.log. */
  readonly folder: string;
  readonly port: number;
  readonly backends: readonly Backend[];
  /** Without it, HAProxy uses plain HTTP. */
  readonly tls?: LocalTls | undefined;
}

/** Stopping HAProxy closes all open connections, so stop the processes behind it first. */
export class Haproxy extends Supervisor {
  readonly url: string;
  /** The command line that starts it again. */
  readonly commandLine: readonly string[];

  private constructor({ binary, folder, port, backends, tls }: HaproxyOptions) {
    const url = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
    const config = join(folder, 'haproxy.cfg');
    const args = ['-db', '-f', config];
    super({
      name: 'HAProxy',
      log: join(folder, 'haproxy.log'),
      truncatesLog: true,
      prepare: () => {
        writeFileSync(config, haproxyConfig(port, backends, tls));
        return { command: binary.path, args };
      },
      isReady: () => isReady(url, tls),
      stopMs: 2_000,
    });
    this.url = url;
    this.commandLine = [binary.path, ...args];
  }

  /** Resolves once a Holdfast process responds through HAProxy. */
  static async start(options: HaproxyOptions): Promise<Haproxy> {
    const haproxy = new Haproxy(options);
    await haproxy.start();
    return haproxy;
  }
}

/** Returns whether the process behind `url` reports that it is ready. */
export function isReady(url: string, tls?: LocalTls): Promise<boolean> {
  const options = { timeout: READY_RESPONSE_MS, agent: false, ...(tls && { ca: readFileSync(tls.ca) }) };
  return new Promise((resolve) => {
    const request = (tls === undefined ? http : https).get(`${url}/readyz`, options, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    });
    request.on('timeout', () => request.destroy());
    request.on('error', () => resolve(false));
    request.on('close', () => resolve(false));
  });
}
