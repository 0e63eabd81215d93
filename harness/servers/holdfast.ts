/**
 * Runs the real server as a child process, for tests and benchmarks. It is
 * started from dist/, as users start it, on a free port.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { PATIENT_SERVER } from './failure-timeout.ts';
import { TEST_FRONT } from './front.ts';
import { until } from '../patience.ts';

const READY_MS = 90_000;
const PROBED_LOCKS = 64;
const OUTPUT_CHARACTERS_MAX = 256 * 1024;

/** The folder with package.json. */
export const ROOT = join(import.meta.dirname, '../..');

export interface ServerOptions {
  /** The endpoints of each shard. Without them, the server uses embedded shards in `folder`. */
  readonly etcd?: readonly (readonly string[])[];
  /** Folder for data and shards.yaml. It is kept when the server ends. */
  readonly folder: string;
  readonly port?: number;
  /** The folder that contains the dist/ to run, for a version other than the current one. */
  readonly program?: string;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Node's own flags, such as --cpu-prof. */
  readonly nodeArgs?: readonly string[];
  /** An API key for the readiness check, needed if `args` configure a keys file. */
  readonly apiKey?: string;
}

export interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export class HoldfastServer {
  readonly url: string;
  readonly port: number;
  readonly ended: Promise<Ended>;
  private readonly child: ChildProcess;
  private recentOutput = '';
  private isAlive = true;

  constructor(child: ChildProcess, port: number) {
    this.child = child;
    this.port = port;
    this.url = `http://127.0.0.1:${port}`;
    const keep = (text: string) =>
      (this.recentOutput = (this.recentOutput + text).slice(-OUTPUT_CHARACTERS_MAX));
    child.stdout!.setEncoding('utf8').on('data', keep);
    child.stderr!.setEncoding('utf8').on('data', keep);
    this.ended = new Promise((resolve) => {
      child.once('error', (error) => {
        keep(String(error));
        this.isAlive = false;
        resolve({ code: null, signal: null });
      });
      child.once('close', (code, signal) => {
        this.isAlive = false;
        resolve({ code, signal });
      });
    });
  }

  get pid(): number {
    return this.child.pid!;
  }

  get isRunning(): boolean {
    return this.isAlive;
  }

  get wsUrl(): string {
    return `ws://127.0.0.1:${this.port}/v1/ws`;
  }

  /** The text of standard output and standard error. */
  get output(): string {
    return this.recentOutput;
  }

  signal(name: NodeJS.Signals): void {
    this.child.kill(name);
  }

  /** Sends SIGTERM, and SIGKILL if the process still runs after `ms`. */
  async stop(ms = 45_000): Promise<Ended> {
    this.signal('SIGTERM');
    this.signal('SIGCONT');
    const timer = setTimeout(() => this.signal('SIGKILL'), ms);
    const ended = await this.ended;
    clearTimeout(timer);
    return ended;
  }

  /** Kills the process with SIGKILL. */
  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.ended;
  }

  /** Resolves once the server has printed that it listens. */
  async listening(): Promise<void> {
    const isListening = (): boolean => this.recentOutput.includes('listening');
    await until(() => isListening() || !this.isAlive, { timeout: READY_MS, interval: 10 }).catch(() => {
      throw new Error(`holdfast did not start: ${this.recentOutput}`);
    });
    if (!isListening()) throw new Error(`holdfast ended while starting: ${this.recentOutput}`);
  }

  /** Resolves once locks can be used, which needs owners for the slots. */
  async serving(apiKey?: string): Promise<void> {
    const body = JSON.stringify({ fencingToken: 1 });
    const headers = { 'content-type': 'application/json', authorization: `Bearer ${apiKey}` };
    let probes = 0;
    const serves = async (): Promise<boolean> => {
      do {
        const path = `${this.url}/v1/locks/is-it-serving-${probes++ % PROBED_LOCKS}/verify`;
        if ((await fetch(path, { method: 'POST', body, headers })).status !== 200) return false;
      } while (probes <= PROBED_LOCKS);
      return true;
    };
    await until(serves, { timeout: READY_MS, interval: 20 }).catch((cause: unknown) => {
      throw new Error(`holdfast does not serve: ${this.recentOutput}`, { cause });
    });
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

const running = new Set<HoldfastServer>();
process.on('exit', () => {
  for (const server of running) server.signal('SIGKILL');
});

/** Starts the server without waiting for it. */
export async function spawnHoldfast(options: ServerOptions): Promise<HoldfastServer> {
  const main = join(options.program ?? ROOT, 'dist', 'cli', 'main.js');
  if (!existsSync(main)) throw new Error(`${main} is not there: run npm run build first`);
  const port = options.port ?? (await freePorts(1))[0];
  const args = ['serve', '--port', String(port), '--data', join(options.folder, 'data')];
  if (options.etcd !== undefined) {
    const path = join(options.folder, 'shards.yaml');
    await writeFile(path, shardsYaml(options.etcd));
    args.push('--shards', path);
  }
  // A test sets this variable for a benchmark, which starts its own servers.
  const timeouts = process.env['HOLDFAST_TEST_PATIENT'] ? PATIENT_SERVER : {};
  const env = { ...withoutSettings(), HOLDFAST_FRONT: TEST_FRONT, ...timeouts, ...options.env };
  const child = spawn(
    process.execPath,
    [...(options.nodeArgs ?? []), main, ...args, ...(options.args ?? [])],
    {
      cwd: options.folder,
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
    },
  );
  const server = new HoldfastServer(child, port);
  running.add(server);
  void server.ended.then(() => running.delete(server));
  return server;
}

/** Starts the server and waits until it serves. */
export async function startHoldfast(options: ServerOptions): Promise<HoldfastServer> {
  const server = await spawnHoldfast(options);
  try {
    await server.listening();
    await server.serving(options.apiKey);
  } catch (error) {
    await server.kill();
    throw error;
  }
  return server;
}

/** Creates a temporary folder. Returns its path and a function that removes it. */
export async function temporaryFolder(): Promise<{ path: string; remove(): Promise<void> }> {
  const path = await mkdtemp(join(tmpdir(), 'holdfast-test-'));
  return { path, remove: () => rm(path, { recursive: true, force: true, maxRetries: 3 }) };
}

function shardsYaml(shards: readonly (readonly string[])[]): string {
  const lines = shards.map(
    (endpoints, i) =>
      `  - name: s${i}\n    engine: etcd\n    endpoints: ${JSON.stringify(endpoints)}\n    weight: 1\n`,
  );
  return `slots: 4096\nshards:\n${lines.join('')}`;
}

/** Removes the HOLDFAST_… variables of this environment, so that they do not configure the server. */
function withoutSettings(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('HOLDFAST_')));
}
