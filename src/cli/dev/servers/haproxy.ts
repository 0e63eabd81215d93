/** Runs HAProxy as a child process, with the configuration of deploy/haproxy/haproxy.cfg. */
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Child } from './children.ts';
import type { HaproxyBinary } from '../programs/haproxy-binary.ts';
import type { LocalTls } from '../local-authority.ts';

const TEMPLATE = new URL('../../../../deploy/haproxy/haproxy.cfg', import.meta.url);
const READY_MS = 30_000;
const LOOK_AGAIN_MS = 50;
const READY_RESPONSE_MS = 2_000;
/** HAProxy closes all open connections. The processes behind it must be stopped first. */
const STOP_MS = 2_000;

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

/** In single quotes HAProxy takes every character as it is. */
function quoted(path: string): string {
  return `'${path.replaceAll("'", `'\\''`)}'`;
}

export interface HaproxyOptions {
  readonly binary: HaproxyBinary;
  /** Folder for haproxy.cfg and haproxy.log. */
  readonly folder: string;
  readonly port: number;
  readonly backends: readonly Backend[];
  /** undefined: no TLS. */
  readonly tls?: LocalTls | undefined;
}

export class Haproxy {
  readonly url: string;
  readonly child: Child;
  /** The command line that starts it again. */
  readonly commandLine: readonly string[];
  private readonly logPath: string;

  private constructor(options: HaproxyOptions) {
    const config = join(options.folder, 'haproxy.cfg');
    writeFileSync(config, haproxyConfig(options.port, options.backends, options.tls));
    this.url = `${options.tls === undefined ? 'http' : 'https'}://127.0.0.1:${options.port}`;
    this.logPath = join(options.folder, 'haproxy.log');
    const args = ['-db', '-f', config];
    this.commandLine = [options.binary.path, ...args];
    const log = openSync(this.logPath, 'w');
    this.child = new Child({ command: options.binary.path, args, stdio: ['ignore', log, log] });
    closeSync(log);
  }

  /**
   * Starts HAProxy. Resolves once a process answers through it. Otherwise throws
   * with the end of its log.
   */
  static async start(options: HaproxyOptions): Promise<Haproxy> {
    const haproxy = new Haproxy(options);
    const until = Date.now() + READY_MS;
    while (!(await isReady(haproxy.url, options.tls))) {
      if (!haproxy.child.isRunning) throw new Error(`HAProxy ended. ${haproxy.logTail()}`);
      if (Date.now() > until) {
        await haproxy.stop();
        throw new Error(`no process answers through HAProxy. ${haproxy.logTail()}`);
      }
      await pause(LOOK_AGAIN_MS);
    }
    return haproxy;
  }

  stop(): Promise<void> {
    return this.child.stop(STOP_MS);
  }

  private logTail(): string {
    const lines = readFileSync(this.logPath, 'utf8').trim().split('\n');
    return `Its log (${this.logPath}) ends with: ${lines.slice(-3).join(' · ')}`;
  }
}

/** Tells whether the process behind `url` reports that it is ready. */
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
