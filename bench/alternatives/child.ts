/** Runs one load in its own process and measures the CPU usage of the load and the servers. */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { CpuSampler } from '../../loadtest/cpu.ts';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { CoresSampler } from '../system/cores.ts';
import type { LoadOrder } from './load.ts';
import type { LoopResult } from './measure.ts';
import { stealFromNow } from '../report/steal.ts';

export interface Measured extends LoopResult {
  /** By label; `load` is the load process. */
  readonly cores: Readonly<Record<string, number>>;
  /** For Holdfast only: the cores used by its busiest thread other than the main thread. */
  readonly workerCores?: number | undefined;
  readonly steal?: number;
}

/** Extra time for the load to connect, prepare its names and wait for outstanding responses. */
const EXTRA_MS = 60_000;
const OUTPUT_CHARACTERS_MAX = 2_000;

/**
 * @param servers pids by label
 * @param signal kills the load, which rejects the promise
 */
export async function runLoad(
  order: LoadOrder,
  servers: ReadonlyMap<string, number>,
  signal: AbortSignal,
): Promise<Measured> {
  const program = fileURLToPath(new URL('./load.js', import.meta.url));
  const child = spawn(process.execPath, [program, JSON.stringify(order)], {
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  killAtExit(child);
  const sampler = new CoresSampler(new Map([...servers, ['load', child.pid!]]));
  const threads = new CpuSampler(new Map([...servers].filter(([label]) => label === 'holdfast')));
  const timer = setTimeout(() => child.kill('SIGKILL'), order.warmupMs + order.ms + EXTRA_MS);
  const abort = (): void => void child.kill('SIGKILL');
  signal.addEventListener('abort', abort);
  const steal = stealFromNow();
  let output = '';
  let errors = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors = (errors + text).slice(-OUTPUT_CHARACTERS_MAX);
  });
  const ended = await new Promise<string>((resolve) => {
    child.once('close', (code, signal) => resolve(signal ?? `exit ${code}`));
  });
  clearTimeout(timer);
  signal.removeEventListener('abort', abort);
  sampler.stop();
  threads.stop();
  if (output === '') {
    const words = /^\s*\w*Error\b.*$/m.exec(errors)?.[0] ?? errors;
    throw new Error(`the load of ${order.client} ended with ${ended} and no result. ${words.trim()}`);
  }
  const result = JSON.parse(output) as LoopResult;
  const { fromWallMs, toWallMs } = result;
  const workerCores = threads.between(fromWallMs, toWallMs).get('holdfast')?.others[0];
  return { ...result, cores: sampler.between(fromWallMs, toWallMs), workerCores, steal: steal() };
}
