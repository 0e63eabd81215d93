/** Spawns the command, and reports its start and exit in messages that can cross threads. */
import { type IOType, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import type { Invocation } from './invocation.ts';

export interface SpawnOrder extends Invocation {
  readonly stdio: (IOType | number)[];
}

export type SpawnReport =
  | { readonly kind: 'started'; readonly pid: number }
  | { readonly kind: 'failed'; readonly code: string }
  | { readonly kind: 'exited'; readonly code: number | null; readonly signal: NodeJS.Signals | null };

/** The elements of the shared array through which the main thread lets the spawning thread continue. */
export const Gate = { proceed: 0, reap: 1 } as const;

/** Returns the function that lets the shell execute the command, or undefined if the spawn has failed. */
export function spawnCommand(
  { file, args, env, detached, stdio, startFd }: SpawnOrder,
  report: (report: SpawnReport) => void,
): (() => void) | undefined {
  const fail = ({ code, message }: NodeJS.ErrnoException): void =>
    report({ kind: 'failed', code: code ?? message });
  try {
    const child = spawn(file, args, { env, detached, stdio });
    child.once('error', fail);
    child.once('exit', (code, signal) => report({ kind: 'exited', code, signal }));
    if (child.pid === undefined) return undefined;
    const pipe = startFd === undefined ? undefined : (child.stdio[startFd] as Socket);
    // The write fails only if the shell has died, which 'exit' reports.
    pipe?.on('error', () => {});
    report({ kind: 'started', pid: child.pid });
    return () => void pipe?.end('\n');
  } catch (error) {
    fail(error as Error);
    return undefined;
  }
}
