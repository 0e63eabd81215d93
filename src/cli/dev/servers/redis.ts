/**
 * A real redis-server as a child process on 127.0.0.1, for `holdfast up --redis` and the
 * tests.
 *
 *   stopped ─ start ─► running ─ stop (SIGTERM), kill (SIGKILL) ─► stopped
 *                         └─ pause (SIGSTOP) ─► paused ─ resume ─► running
 */
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Child } from './children.ts';
import type { RedisBinary } from '../programs/redis-binary.ts';

const READY_MS = 30_000;
const LOOK_AGAIN_MS = 20;
const STOP_MS = 5_000;

export class RedisServer {
  readonly port: number;
  private readonly binary: RedisBinary;
  private readonly folder: string;
  private readonly settings: readonly string[];
  private child: Child | undefined;

  /**
   * @param folder for its log; it keeps no data there
   * @param settings such as `--maxmemory 2mb`, one word each, perhaps after the path of a file with more
   */
  constructor(binary: RedisBinary, folder: string, port: number, settings: readonly string[] = []) {
    this.binary = binary;
    this.folder = folder;
    this.port = port;
    this.settings = settings;
  }

  get pid(): number | undefined {
    return this.child?.pid;
  }

  private get log(): string {
    return join(this.folder, 'redis.log');
  }

  /** Resolves once it answers. */
  async start(): Promise<void> {
    mkdirSync(this.folder, { recursive: true });
    const log = openSync(this.log, 'a');
    const own = ['--port', String(this.port), '--bind', '127.0.0.1', '--dir', this.folder, '--save', ''];
    const args = [...this.settings, ...own];
    const child = new Child({ command: this.binary.path, args, stdio: ['ignore', log, log] });
    closeSync(log);
    this.child = child;
    const until = Date.now() + READY_MS;
    while (!(await responses(this.port))) {
      if (child.isRunning && Date.now() < until) await pause(LOOK_AGAIN_MS);
      else throw new Error(`redis-server on port ${this.port} did not start. ${await this.logTail()}`);
    }
  }

  async stop(): Promise<void> {
    await this.child?.stop(STOP_MS);
  }

  async kill(): Promise<void> {
    this.child?.process.kill('SIGKILL');
    await this.child?.ended;
  }

  /** Freezes it. The kernel still accepts connections for it. */
  pause(): void {
    this.child?.process.kill('SIGSTOP');
  }

  resume(): void {
    this.child?.process.kill('SIGCONT');
  }

  private async logTail(): Promise<string> {
    const text = await readFile(this.log, 'utf8').catch(() => '');
    return `Its log ends with: ${text.trim().split('\n').slice(-3).join(' · ')}`;
  }
}

/** True if a Redis that has loaded its data listens there. A rejection without a password counts. */
function responses(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection({ port, host: '127.0.0.1', timeout: 1_000 });
    const end = (is: boolean): void => {
      socket.destroy();
      resolve(is);
    };
    socket.once('connect', () => socket.write('PING\r\n'));
    socket.once('data', (data) => end(!data.toString().startsWith('-LOADING')));
    socket.once('error', () => end(false));
    socket.once('timeout', () => end(false));
  });
}
