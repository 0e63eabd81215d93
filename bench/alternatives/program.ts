/**
 * Runs the servers of alternatives as child processes. Their output goes to a file in their folder, and they
 * are killed when the benchmark exits.
 *
 *   starting ─ accepts connections ─► running ─ stop: a signal, later SIGKILL ─► ended
 */
import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { aptInstall } from '../../src/cli/dev/programs/apt.ts';
import { oneAtATime, printToStderr, works } from '../../src/cli/dev/programs/provide.ts';
import { Unavailable } from './alternative.ts';

const READY_MS = 60_000;
const STOP_MS = 10_000;

export interface ProgramOptions {
  readonly command: string;
  readonly args: readonly string[];
  /** The folder for the output file. */
  readonly folder: string;
  /** The program is ready when it accepts connections on this port of 127.0.0.1. */
  readonly port: number;
  readonly user?: { readonly uid: number; readonly gid: number };
  /** The signal for a graceful shutdown; SIGTERM by default. */
  readonly stopSignal?: NodeJS.Signals;
}

export interface Program {
  readonly pid: number;
  stop(): Promise<void>;
}

export async function startProgram(options: ProgramOptions): Promise<Program> {
  const { command, args, folder, port, user } = options;
  const logPath = join(folder, 'output.log');
  const log = openSync(logPath, 'a');
  // Use a separate process group, so that Ctrl-C reaches only the benchmark, which then stops the server.
  const child = spawn(command, args, { cwd: folder, stdio: ['ignore', log, log], detached: true, ...user });
  closeSync(log);
  killAtExit(child);
  let ended: string | undefined;
  const end = new Promise<void>((resolve) => {
    const done = (how: string): void => {
      ended = how;
      resolve();
    };
    child.once('error', (error) => done(error.message));
    child.once('exit', (code, signal) => done(signal ?? `exit ${code}`));
  });
  const stop = async (): Promise<void> => {
    if (ended !== undefined) return;
    child.kill(options.stopSignal ?? 'SIGTERM');
    const timer = setTimeout(() => child.kill('SIGKILL'), STOP_MS);
    await end;
    clearTimeout(timer);
  };
  const until = Date.now() + READY_MS;
  while (!(await takesConnections(port))) {
    if (ended === undefined && Date.now() < until) {
      await pause(20);
      continue;
    }
    await stop();
    const words = (await readFile(logPath, 'utf8').catch(() => '')).trim().split('\n').slice(-5).join(' · ');
    throw new Error(`${command} did not open its port (${ended ?? 'timed out'}). Its output: ${words}`);
  }
  return { pid: child.pid!, stop };
}

function takesConnections(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1' });
    const done = (response: boolean): void => {
      socket.destroy();
      resolve(response);
    };
    socket.once('connect', () => done(true));
    socket.once('error', () => done(false));
  });
}

/** Installs a system package unless `isThere`. Throws Unavailable with the reason if that fails. */
export async function providePackage(name: string, isThere: () => Promise<boolean>): Promise<void> {
  if (await isThere()) return;
  if (process.getuid?.() !== 0)
    throw new Unavailable(`the package ${name} is not installed, and installing it requires root`);
  if (!(await works('apt-get', ['--version'])))
    throw new Unavailable(`${name} is not installed, and there is no apt-get`);
  const failed = await oneAtATime(
    join(tmpdir(), `holdfast-apt-${name}.lock`),
    `installing ${name}`,
    printToStderr,
    async () => {
      if (await isThere()) return undefined;
      printToStderr(`installing the package ${name}`);
      return aptInstall(name).then(
        () => undefined,
        (error: Error) => error.message,
      );
    },
  );
  if (!(await isThere()))
    throw new Unavailable(
      `the package ${name} could not be installed: ${failed ?? 'it does not contain the program'}`,
    );
}
