/**
 * Child processes that must not outlive this process. Each has its own process
 * group, so Ctrl-C in the terminal does not reach it: the parent stops its
 * children, in its own order.
 *
 *   running ─ stop: SIGTERM, later SIGKILL ─► ended
 *      └──── exits, or is killed by others ─► ended
 */
import { spawn, type ChildProcess, type StdioOptions } from 'node:child_process';

const running = new Set<ChildProcess>();
let exitHooked = false;

/** Kills the child if it still runs when this process exits. */
export function killAtExit(child: ChildProcess): void {
  running.add(child);
  child.once('exit', () => running.delete(child));
  if (exitHooked) return;
  exitHooked = true;
  process.on('exit', () => {
    for (const left of running) left.kill('SIGKILL');
  });
}

/**
 * Prints a message when a child registered with `killAtExit` exits, unless this process sent it a signal.
 *
 * @param consequence what no longer works, and where to look
 */
export function reportExit(
  pid: number | undefined,
  name: string,
  consequence: string,
  say: (line: string) => void,
): void {
  const report = (how: string): void => say(`${name} (pid ${pid}) ended: ${how}; ${consequence}`);
  const child = [...running].find((one) => one.pid === pid);
  if (child === undefined) return report('right after its start');
  child.once('exit', (code, signal) => {
    if (!child.killed) report(signal ?? `exit ${code}`);
  });
}

/**
 * Runs `start`. If SIGINT or SIGTERM arrives in the meantime, calls `process.exit`, which kills the
 * children. The default action of these signals would leave them running.
 */
export async function endedBySignals<Result>(start: () => Promise<Result>): Promise<Result> {
  const abort = (): never => process.exit(130);
  process.on('SIGINT', abort);
  process.on('SIGTERM', abort);
  try {
    return await start();
  } finally {
    process.off('SIGINT', abort);
    process.off('SIGTERM', abort);
  }
}

export interface ChildOptions {
  readonly command: string;
  readonly args: readonly string[];
  readonly stdio: StdioOptions;
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** Only root can set the user and group. */
  readonly uid?: number;
  readonly gid?: number;
  /** Set to false to keep the child in the parent's process group. */
  readonly detached?: boolean;
}

export class Child {
  readonly process: ChildProcess;
  /** Resolves with how the process ended: "exit 1", "SIGKILL". */
  readonly ended: Promise<string>;
  private hasEnded = false;

  constructor({ command, args, ...options }: ChildOptions) {
    this.process = spawn(command, args, { detached: true, ...options });
    killAtExit(this.process);
    this.ended = new Promise((resolve) => {
      const done = (how: string): void => {
        this.hasEnded = true;
        resolve(how);
      };
      this.process.once('error', (error) => done(error.message));
      this.process.once('exit', (code, signal) => done(signal ?? `exit ${code}`));
    });
  }

  get pid(): number | undefined {
    return this.process.pid;
  }

  get isRunning(): boolean {
    return !this.hasEnded;
  }

  /** Sends `signal`, and then SIGKILL if the process still runs after `ms`. */
  async stop(ms: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    if (this.hasEnded) return;
    this.process.kill(signal);
    this.process.kill('SIGCONT');
    const timer = setTimeout(() => this.process.kill('SIGKILL'), ms);
    await this.ended;
    clearTimeout(timer);
  }
}
