/**
 * Runs a server as a child process, with its output in a log file. The other files of this folder describe how
 * each server is started and how to check that it is ready.
 *
 *   stopped ─ start ─► running ─ stop, kill, or its own exit ─► stopped
 *                         └─ pause (SIGSTOP) ─► paused ─ resume ─► running
 *
 * A server keeps its ports and data when it is started again. It is killed if it outlives this process.
 */
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Child, type ChildOptions } from './children.ts';

const READY_MS = 60_000;
const POLL_MS = 50;
const RESPONSE_MS = 2_000;
const STOP_MS = 10_000;

export type Launch = Omit<ChildOptions, 'stdio'>;

export interface ServerPlan {
  /** The name in error messages. */
  readonly name: string;
  /** The path of the log file. Its folder is created if necessary. */
  readonly log: string;
  /** Empties the log at each start instead of appending to it. */
  readonly truncatesLog?: boolean;
  /** Runs before each start. Writes any files that the server needs, and returns its command line. */
  readonly prepare: () => Launch | Promise<Launch>;
  /** Polled after the start. An error counts as not ready. */
  readonly isReady: () => Promise<boolean>;
  /** How long the server may take to become ready. */
  readonly readyMs?: number;
  /** The signal for a clean shutdown. Default: SIGTERM. */
  readonly stopSignal?: NodeJS.Signals;
  /** The signal that simulates a crash. Default: SIGKILL. */
  readonly killSignal?: NodeJS.Signals;
  /** How long the server may take to exit before it gets SIGKILL. */
  readonly stopMs?: number;
}

export class Supervisor {
  private readonly plan: ServerPlan;
  private child: Child | undefined;

  constructor(plan: ServerPlan) {
    this.plan = plan;
  }

  /** undefined while the server is stopped. */
  get pid(): number | undefined {
    return this.child?.isRunning ? this.child.pid : undefined;
  }

  /** Resolves when the most recently started process has ended, with the cause: "exit 1", "SIGKILL". */
  get ended(): Promise<string> {
    return this.child?.ended ?? Promise.resolve('never started');
  }

  /** Starts the server and waits until it is ready. */
  async start(): Promise<void> {
    await this.launch();
    await this.ready();
  }

  /** Starts the process, unless it is running, and does not wait for it. */
  async launch(): Promise<void> {
    if (this.child?.isRunning) return;
    const { prepare, log: path, truncatesLog } = this.plan;
    const launch = await prepare();
    mkdirSync(dirname(path), { recursive: true });
    const log = openSync(path, truncatesLog ? 'w' : 'a');
    try {
      this.child = new Child({ ...launch, stdio: ['ignore', log, log] });
    } finally {
      closeSync(log);
    }
  }

  /** Waits until the server is ready. If it exits or takes too long, stops it and throws with the end of its log. */
  async ready(): Promise<void> {
    const { name, log, isReady, readyMs = READY_MS } = this.plan;
    const deadline = performance.now() + readyMs;
    for (; this.child?.isRunning && performance.now() < deadline; await sleep(POLL_MS)) {
      if (await isReady().catch(() => false)) return;
    }
    const problem = this.child?.isRunning
      ? `is not ready after ${readyMs / 1_000} s`
      : `ended while starting (${await this.ended})`;
    await this.stop();
    const lines = (await readFile(log, 'utf8').catch(() => '')).trim().split('\n');
    throw new Error(`${name} ${problem}. Its log (${log}) ends with: ${lines.slice(-5).join(' · ')}`);
  }

  async stop(): Promise<void> {
    await this.child?.stop(this.plan.stopMs ?? STOP_MS, this.plan.stopSignal);
  }

  /** Simulates a crash: the server flushes nothing and notifies nobody. Its data stays on disk. */
  async kill(): Promise<void> {
    await this.child?.stop(this.plan.stopMs ?? STOP_MS, this.plan.killSignal ?? 'SIGKILL');
  }

  /** Freezes the server. The kernel still accepts connections for it, but requests get no response. */
  pause(): void {
    if (!this.child?.process.kill('SIGSTOP')) return;
    // Threads keep running until one of them has handled the signal, which takes a while on a busy machine.
    const deadline = performance.now() + STOP_MS;
    while (hasRunningThread(this.child.process.pid!) && performance.now() < deadline) sleepSync(1);
  }

  resume(): void {
    this.child?.process.kill('SIGCONT');
  }
}

/** Returns false if the process is gone, or if the system has no /proc. */
function hasRunningThread(pid: number): boolean {
  try {
    const states = readdirSync(`/proc/${pid}/task`).map((id) =>
      readFileSync(`/proc/${pid}/task/${id}/status`, 'utf8'),
    );
    return states.some((status) => /^State:\s+[RSD]/m.test(status));
  } catch {
    return false;
  }
}

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

export async function startServer(plan: ServerPlan): Promise<Supervisor> {
  const server = new Supervisor(plan);
  await server.start();
  return server;
}

/** Sends a GET with a short timeout, for readiness checks. */
export function poll(url: string): Promise<Response> {
  return fetch(url, { signal: AbortSignal.timeout(RESPONSE_MS) });
}
