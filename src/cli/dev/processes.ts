/**
 * `holdfast up --processes N` runs N processes on the shards as child processes,
 * with HAProxy in front of them.
 *
 *   starting ─► serving ─ SIGINT, SIGTERM ─► stopping: processes, HAProxy, shards ─► exit 0
 *                  │                             └─ a second signal ─► exit 1
 *                  └─ a child ended: print the command that starts it again; the others keep running
 *
 * A process that died is not restarted automatically, so that users can try out
 * the effect of `kill -9`.
 */
import { mkdirSync } from 'node:fs';
import { extname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { setTimeout as pause } from 'node:timers/promises';
import { ownOrigins } from '../../platform/config/urls/address.ts';
import { LIMITS } from '../../platform/limits.ts';
import { announceListening, type LogFormat } from '../../platform/log.ts';
import { Child } from './servers/children.ts';
import { CommandError, Exit } from '../exit.ts';
import { Haproxy, isReady, type Backend } from './servers/haproxy.ts';
import type { Binary } from './programs/provisioner.ts';
import type { LocalTls } from './local-authority.ts';
import type { Say } from './programs/provide.ts';

const READY_MS = 60_000;
const POLL_MS = 100;
const EXIT_FAILED = 1;
/** The path of this program: dist/cli/main.js. */
export const MAIN = fileURLToPath(new URL(`../main${extname(import.meta.url)}`, import.meta.url));

export interface ProcessesOptions {
  readonly shardsFile: string;
  /** Additional flags for each process. */
  readonly flags: readonly string[];
  /** Contains a folder for each process, and the files of HAProxy. */
  readonly folder: string;
  /** The port of HAProxy. */
  readonly port: number;
  readonly backends: readonly Backend[];
  readonly haproxy: Binary;
  readonly log: LogFormat;
  readonly stopTimeoutMs: number;
  readonly say: Say;
  /** Without it, the processes use plain HTTP. */
  readonly tls: LocalTls | undefined;
  /** Called after the processes and HAProxy have ended. */
  readonly stopShards: () => Promise<void>;
}

/** Resolves once all processes serve. From then on a signal ends this process. Throws CommandError. */
export async function runProcesses(options: ProcessesOptions): Promise<void> {
  const processes = new Processes(options);
  let stopping = false;
  const end = (code: number): Promise<never> => processes.stop().then(() => process.exit(code));
  const onSignal = (signal: NodeJS.Signals): void => {
    if (stopping) return process.exit(EXIT_FAILED);
    stopping = true;
    options.say(`${signal}: stopping the processes, then HAProxy, then the shards`);
    void end(0);
  };
  process.on('SIGTERM', onSignal);
  process.on('SIGINT', onSignal);
  try {
    await processes.start();
  } catch (error) {
    if (stopping) return;
    await processes.stop();
    throw new CommandError(Exit.unavailable, (error as Error).message, { cause: error });
  }
  if (!stopping) processes.announce();
}

class Processes {
  private readonly options: ProcessesOptions;
  private readonly children: Child[] = [];
  private haproxy: Haproxy | undefined;
  private isStopping = false;

  constructor(options: ProcessesOptions) {
    this.options = options;
  }

  async start(): Promise<void> {
    const { backends, folder, port, haproxy, tls } = this.options;
    // Starts the first process alone: on new shards it creates the records.
    await this.ready(backends[0], this.spawn(backends[0]));
    const others = backends.slice(1).map((backend) => [backend, this.spawn(backend)] as const);
    for (const [backend, child] of others) await this.ready(backend, child);
    this.haproxy = await Haproxy.start({ binary: haproxy, folder, port, backends, tls });
    this.watch(
      'HAProxy',
      this.haproxy,
      this.haproxy.commandLine,
      'the processes can only be reached at their own ports',
    );
  }

  announce(): void {
    const { say, log, backends } = this.options;
    say(`HAProxy ${this.options.haproxy.version} in front: its configuration is in ${this.options.folder}`);
    for (const [i, backend] of backends.entries()) {
      say(`process ${backend.name}: ${this.urlOf(backend)}, pid ${this.children[i].pid}`);
    }
    const first = this.children[0]!;
    say(`try kill -9 ${first.pid}: the others take over. To start it again, run in another terminal:`);
    say(`  ${shellLine(this.commandLine(backends[0]))}`);
    announceListening(log, this.haproxy!.url);
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    const graceMs = this.options.stopTimeoutMs + LIMITS.supervisorMarginMs;
    await Promise.all(this.children.map((child) => child.stop(graceMs)));
    await this.haproxy?.stop();
    await this.options.stopShards();
  }

  private urlOf({ port }: Backend): string {
    return `${this.options.tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
  }

  private commandLine({ name, port }: Backend): string[] {
    const { shardsFile, folder, port: balancerPort, log, tls, flags: more } = this.options;
    const flags = [
      '--port',
      String(port),
      '--shards',
      shardsFile,
      '--data',
      join(folder, name),
      '--log',
      log,
      ...tlsFlags(tls),
      // Browsers see the console at the address of HAProxy.
      ...ownOrigins(balancerPort, tls !== undefined).flatMap((origin) => ['--allow-origin', origin]),
      ...more,
    ];
    return [process.execPath, MAIN, 'serve', ...flags];
  }

  private spawn(backend: Backend): Child {
    const folder = join(this.options.folder, backend.name);
    mkdirSync(folder, { recursive: true });
    const commandLine = this.commandLine(backend);
    const [command, ...args] = commandLine;
    const child = new Child({ command, args, cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] });
    this.children.push(child);
    const prefix = this.options.log === 'pretty' ? `${backend.name} ` : '';
    copyLines(child.process.stdout!, this.options.log === 'pretty' ? process.stderr : process.stdout, prefix);
    copyLines(child.process.stderr!, process.stderr, prefix);
    this.watch(`process ${backend.name}`, child, commandLine, 'the other processes take over its locks');
    return child;
  }

  private watch(
    what: string,
    { pid, ended }: Child | Haproxy,
    commandLine: readonly string[],
    then: string,
  ): void {
    void ended.then((how) => {
      if (this.isStopping) return;
      this.options.say(`\n${what} (pid ${pid}) ended: ${how}; ${then}. To start it again:`);
      this.options.say(`  ${shellLine(commandLine)}\n`);
    });
  }

  private async ready(backend: Backend, child: Child): Promise<void> {
    const until = Date.now() + READY_MS;
    while (!(await isReady(this.urlOf(backend), this.options.tls))) {
      if (!child.isRunning) throw new Error(`process ${backend.name} ended while starting`);
      if (Date.now() > until) throw new Error(`process ${backend.name} is not ready`);
      await pause(POLL_MS);
    }
  }
}

export function tlsFlags(tls: LocalTls | undefined): string[] {
  return tls === undefined ? [] : ['--tls-cert', tls.cert, '--tls-key', tls.key];
}

/** Copies whole lines, so that the output of several processes does not mix. */
function copyLines(from: Readable, to: NodeJS.WriteStream, prefix: string): void {
  let rest = '';
  from.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop()!;
    for (const line of lines) to.write(`${prefix}${line}\n`);
  });
  from.on('end', () => {
    if (rest !== '') to.write(`${prefix}${rest}\n`);
  });
}

/** Formats a command line for a shell, with quotes where needed. */
export function shellLine(words: readonly string[]): string {
  return words
    .map((word) => (/^[\w./:=@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`))
    .join(' ');
}
