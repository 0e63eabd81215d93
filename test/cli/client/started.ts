/** Starts a client command, and lets a test watch its output while it runs. */
import { type ChildProcess, spawn, type SpawnOptions } from 'node:child_process';
import { join } from 'node:path';
import { ROOT } from '../../../harness/servers/holdfast.ts';

export const MAIN = join(ROOT, 'dist', 'cli', 'main.js');

export interface Exited {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export class Started {
  readonly process: ChildProcess;
  readonly exited: Promise<Exited>;
  stdout = '';
  stderr = '';
  private onOutput: () => void = () => {};

  constructor(url: string, args: readonly string[], program = process.execPath, options: SpawnOptions = {}) {
    const own = Object.entries(process.env).filter(([name]) => !name.startsWith('HOLDFAST_'));
    const env = { ...Object.fromEntries(own), HOLDFAST_URL: url, ...options.env };
    const words = program === process.execPath ? [MAIN, ...args] : args;
    this.process = spawn(program, words, { ...options, env, stdio: 'pipe' });
    this.process.stdin!.on('error', () => {});
    this.process.stdout!.setEncoding('utf8').on('data', (text: string) => {
      this.stdout += text;
      this.onOutput();
    });
    this.process.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.stderr += text;
      this.onOutput();
    });
    this.exited = new Promise((resolve) => {
      // The last output may still be in the pipes, and the next turn of the event loop reads it. 'close'
      // would also wait for descendants that have inherited the pipes.
      this.process.once('exit', (code, signal) => {
        setImmediate(() => setImmediate(() => resolve({ code, signal })));
      });
    });
    running.add(this.process);
    void this.exited.then(() => running.delete(this.process));
  }

  signal(name: NodeJS.Signals): void {
    this.process.kill(name);
  }

  /** Resolves with the match once standard output or standard error matches the pattern. */
  async waitForOutput(words: RegExp): Promise<RegExpExecArray> {
    for (;;) {
      const match = words.exec(`${this.stdout}\n${this.stderr}`);
      if (match !== null) return match;
      await new Promise<void>((resolve) => (this.onOutput = resolve));
    }
  }
}
