/**
 * Starts the command of `holdfast run`. It stays in the caller's process group and session, so
 * terminals, pipelines and job control treat it as they would without `holdfast run`.
 */
import type { IOType } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, statSync } from 'node:fs';
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { Lineage } from './descendants.ts';
import { type Ending, killedBy, notStarted } from '../ending.ts';
import { closePipes, type Inheritance, stdioWith } from './inheritance.ts';
import { canUseShell, directly, freeShellFd, type Invocation, throughShell } from './invocation.ts';
import { findProcess, HAS_PROC } from './process-table.ts';
import { Gate, spawnCommand, type SpawnReport } from './spawning.ts';

export interface RunningCommand {
  /** Undefined if it could not be started. */
  readonly pid: number | undefined;
  readonly ended: Promise<Ending>;
}

const THREAD = new URL(`./spawn-thread${extname(import.meta.url)}`, import.meta.url);
/** Where execvp(3) looks if there is no PATH. */
const PATH_DEFAULT = '/bin:/usr/bin';

export class Command {
  private readonly inheritance: Inheritance;
  private readonly usesShell: boolean;
  private readonly gate = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
  private thread: Worker | undefined;
  /** Set if the command was spawned without the thread. */
  private proceedDirectly: (() => void) | undefined;
  /** The signal that killed the command, according to /proc. */
  private killedBy = 0;
  /** Resolves when `start` can be called. */
  readonly ready: Promise<void>;

  /** Does the slow preparation up front, so that it does not use up time under the lock. */
  constructor(inheritance: Inheritance) {
    this.inheritance = inheritance;
    this.ready = this.startThread();
    this.usesShell = canUseShell(inheritance.words);
    // Node reads further authorities in a thread, whose open file the command would inherit. This waits for it.
    process.getBuiltinModule('node:tls').getCACertificates();
  }

  private async startThread(): Promise<void> {
    if (!HAS_PROC) return;
    try {
      // With `stdout` and `stderr`, Node does not connect the thread to the streams of the process.
      const thread = new Worker(THREAD, {
        workerData: this.gate,
        env: {},
        execArgv: [],
        stdout: true,
        stderr: true,
      });
      await once(thread, 'message');
      this.thread = thread;
    } catch {
      // Node can't start a thread in a working directory that was deleted. Only real-time signals need the thread.
    }
  }

  /**
   * If the result has a pid, call `proceed` next.
   *
   * @param variables are added to the environment
   * @param follow receives what identifies the command's processes, once before the start and once after it
   */
  async start(
    variables: Record<string, string>,
    follow: (lineage: Lineage) => void,
  ): Promise<RunningCommand> {
    const { words, environment, descriptors } = this.inheritance;
    const problem = whyNotExecutable(words[0], process.env['PATH'] ?? PATH_DEFAULT);
    if (problem !== undefined) return { pid: undefined, ended: Promise.resolve(notStarted(problem)) };
    const inheritance = { ...this.inheritance, environment: withVariables(environment, variables) };
    const invocation = this.usesShell
      ? throughShell(inheritance, freeShellFd(inheritance))
      : directly(inheritance);
    const { mark, detached } = invocation;
    follow({ mark });
    const { pid, ended } = await this.spawn(invocation);
    if (pid === undefined) return { pid, ended };
    follow({ mark, root: findProcess(pid), group: detached ? pid : undefined });
    closePipes(descriptors);
    if (this.thread !== undefined) {
      process.on('SIGCHLD', () => this.reapIfExited(pid));
      this.reapIfExited(pid);
    }
    return { pid, ended };
  }

  /** Lets the waiting shell execute the command. */
  proceed(): void {
    this.proceedDirectly?.();
    this.open(Gate.proceed);
  }

  private spawn(invocation: Invocation): Promise<RunningCommand> {
    const own: (IOType | number)[] = [0, 1, 2];
    if (invocation.startFd !== undefined) own[invocation.startFd] = 'pipe';
    const order = { ...invocation, stdio: stdioWith(own, this.inheritance.descriptors, (fd) => fd) };
    let end: (ending: Ending) => void;
    const ended = new Promise<Ending>((resolve) => (end = resolve));
    return new Promise((started) => {
      const receive = (report: SpawnReport): void => {
        started({ pid: report.kind === 'started' ? report.pid : undefined, ended });
        if (report.kind === 'failed') end(notStarted(report.code));
        if (report.kind !== 'exited') return;
        const signal = report.signal || this.killedBy;
        end(signal ? killedBy(signal) : { exitCode: report.code! });
      };
      if (this.thread === undefined) this.proceedDirectly = spawnCommand(order, receive);
      else this.thread.on('message', receive).postMessage(order);
    });
  }

  private reapIfExited(pid: number): void {
    if (Atomics.load(this.gate, Gate.reap) !== 0) return;
    const command = findProcess(pid);
    if (command !== undefined && command.state !== 'exited') return;
    this.killedBy = command?.killedBy ?? 0;
    this.open(Gate.reap);
  }

  private open(step: number): void {
    Atomics.store(this.gate, step, 1);
    Atomics.notify(this.gate, step);
  }
}

function withVariables(environment: readonly Buffer[], variables: Record<string, string>): Buffer[] {
  const kept = environment.filter((entry) => !Object.hasOwn(variables, String(entry).split('=')[0]));
  return [...kept, ...Object.entries(variables).map(([name, value]) => Buffer.from(`${name}=${value}`))];
}

/**
 * Returns the error code that executing the program would give. Otherwise env(1) would report the error under
 * its own name.
 */
function whyNotExecutable(program: Buffer, path: string): string | undefined {
  if (program.length === 0) return 'ENOENT';
  // Node could not decode this PATH, so only env can search it.
  if (path.includes('\ufffd')) return undefined;
  const folders = program.includes('/') ? [''] : path.split(':').map((folder) => `${folder || '.'}/`);
  let problem = 'ENOENT';
  for (const folder of folders) {
    const file = Buffer.concat([Buffer.from(folder), program]);
    try {
      if (statSync(file, { throwIfNoEntry: false }) === undefined) continue;
      accessSync(file, constants.X_OK);
      if (statSync(file).isFile()) return undefined;
      problem = 'EISDIR';
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== 'ENOTDIR') problem = code!;
    }
  }
  return problem;
}
