/** Spawns the command, and reports its start and exit in messages that can cross threads. */
import { type IOType, spawn } from 'node:child_process';
import type { Invocation } from './invocation.ts';

export interface SpawnOrder extends Invocation {
  readonly stdio: (IOType | number)[];
}

export type SpawnReport =
  | { readonly kind: 'started'; readonly pid: number }
  | { readonly kind: 'failed'; readonly code: string }
  | { readonly kind: 'exited'; readonly code: number | null; readonly signal: NodeJS.Signals | null };

export function spawnCommand(
  { file, args, env, detached, stdio }: SpawnOrder,
  report: (report: SpawnReport) => void,
): void {
  const fail = ({ code, message }: NodeJS.ErrnoException): void =>
    report({ kind: 'failed', code: code ?? message });
  try {
    const child = spawn(file, args, { env, detached, stdio });
    child.once('error', fail);
    child.once('exit', (code, signal) => report({ kind: 'exited', code, signal }));
    if (child.pid !== undefined) report({ kind: 'started', pid: child.pid });
  } catch (error) {
    fail(error as Error);
  }
}
