/** A small process that works for `holdfast run`: the guard or the signal witness. */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { stdioWith } from './inheritance.ts';

export interface AssistantOptions {
  /** Starts the process in its own session, where Ctrl-C does not reach it. */
  readonly detached: boolean;
  /** The caller's file descriptors, which the process must not keep open. */
  readonly descriptors: readonly number[];
}

export class Assistant {
  private readonly child: ChildProcess;
  /** Also resolves if the process could not be started. */
  readonly exited: Promise<void>;

  constructor(file: string, args: readonly string[], { detached, descriptors }: AssistantOptions) {
    const nothing = openSync('/dev/null', 'r');
    const stdio = stdioWith(['pipe', 'pipe', 'ignore'], descriptors, () => nothing);
    // The caller's NODE_OPTIONS and working directory are meant for the command.
    this.child = spawn(file, args, { detached, stdio, cwd: '/', env: {} });
    closeSync(nothing);
    // A write fails only if the process has exited, which `exited` reports.
    this.child.stdin?.on('error', () => {});
    this.exited = new Promise((resolve) => {
      this.child.once('error', () => resolve());
      this.child.once('exit', () => resolve());
    });
  }

  get output(): NodeJS.ReadableStream {
    return this.child.stdout!;
  }

  writeLine(line: string): void {
    this.child.stdin?.write(`${line}\n`);
  }

  resume(): void {
    this.child.kill('SIGCONT');
  }

  stop(): Promise<void> {
    this.child.kill('SIGKILL');
    return this.exited;
  }
}
