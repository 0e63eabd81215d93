import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Ends a program that hangs. Downloads on a slow network must not reach it. */
const TIMEOUT_MS = 15 * 60_000;

/** Returns the program's standard output. An error includes it too, because Maven reports there. */
export async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { cwd, timeout: TIMEOUT_MS })).stdout.trim();
  } catch (cause) {
    const { message, stdout = '' } = cause as Error & { stdout?: string };
    throw new Error(`${message}\n${stdout}`, { cause });
  }
}

export function maven(cwd: string, ...args: string[]): Promise<string> {
  return run(cwd, 'mvn', '--batch-mode', '--quiet', ...args);
}
