/**
 * Shared by the code that fetches or builds programs: a cache folder outside the
 * source tree, a lock so that only one process works on a program, and running
 * tools with visible output.
 */
import { execFile, spawn } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

const LOCK_WAIT_MS = 15 * 60_000;
const POLL_MS = 500;

/** Prints a progress message. */
export type Say = (line: string) => void;

export const printToStderr: Say = (line) => process.stderr.write(`${line}\n`);

/** `$XDG_CACHE_HOME/holdfast/<name>`. */
export function cacheFolder(name: string): string {
  return join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'holdfast', name);
}

/** Returns whether the command runs and exits with 0. */
export async function works(name: string, parameters: string[]): Promise<boolean> {
  try {
    await run(name, parameters, { timeout: 30_000 });
    return true;
  } catch {
    return false;
  }
}

/**
 * Runs a command with its output on stderr. Returns undefined if it succeeded,
 * otherwise the cause of the failure.
 */
export function command(name: string, parameters: string[], cwd?: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const child = spawn(name, parameters, {
      stdio: ['ignore', process.stderr, process.stderr],
      env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
      ...(cwd === undefined ? {} : { cwd }),
    });
    child.on('error', (error) => resolve(error.message));
    child.on('exit', (code) =>
      resolve(code === 0 ? undefined : `${name} ${parameters[0]} ended with ${code}`),
    );
  });
}

/** Like `command`, but throws if the command fails. */
export async function mustRun(name: string, parameters: string[], cwd?: string): Promise<void> {
  const failure = await command(name, parameters, cwd);
  if (failure !== undefined) throw new Error(failure);
}

/** Runs `make` while holding the lock file `lock`. Other processes wait for it. */
export async function oneAtATime<T>(
  lock: string,
  what: string,
  say: Say,
  make: () => Promise<T>,
): Promise<T> {
  const until = Date.now() + LOCK_WAIT_MS;
  for (let hasReported = false; !(await takeLock(lock)); hasReported = true) {
    if (!hasReported) say(`waiting for another process that is ${what}`);
    if (Date.now() > until)
      throw new Error(`${lock} has been held for more than ${LOCK_WAIT_MS / 60_000} minutes`);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  try {
    return await make();
  } finally {
    await rm(lock, { force: true });
  }
}

/** The lock is a file with the pid of its holder. If that process is dead, the file is removed. */
async function takeLock(lock: string): Promise<boolean> {
  try {
    await writeFile(lock, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  const holder = Number(await readFile(lock, 'utf8').catch(() => ''));
  if (holder > 0 && !isAlive(holder)) await rm(lock, { force: true });
  return false;
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}
