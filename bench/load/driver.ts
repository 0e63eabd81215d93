/**
 * Runs the load driver and other loads as separate processes, so that they do not share an event loop with
 * the benchmark, and samples CPU times while they run.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import {
  hasErrorsBesidesOverload,
  isSafe,
  type LoadResult,
  type Protocol,
} from '../../loadtest/results/result.ts';
import type { CeilingSettings } from './ceiling/main.ts';
import { CpuSampler, type ProcessCpu } from '../../loadtest/cpu.ts';
import { stealFromNow } from '../../loadtest/report/steal.ts';
import type { CeilingResult } from '../../loadtest/slo/records.ts';
import { readWorkload } from '../../loadtest/workload.ts';

const LOAD_DRIVER = new URL('../../loadtest/main.ts', import.meta.url);
/** The servers are the benchmark's own, so a setup may go as fast as they do. */
const SETUP_RATE = 1e9;
const CEILING = new URL('./ceiling/main.ts', import.meta.url);

export interface Measured<T> {
  readonly result: T;
  /** Cores by label; `load` is the program itself. */
  readonly cpu: ReadonlyMap<string, ProcessCpu>;
  /** The share of steal time while the program ran. */
  readonly steal: number;
}

export interface LoadRun {
  readonly url: string;
  /** The name of a built-in workload, or a file. */
  readonly workload: string;
  /** In ops/s. The workload supplies the settings that are omitted. */
  readonly rate: number;
  readonly seconds: number;
  readonly warmupSeconds: number;
  readonly protocol?: Protocol | undefined;
  readonly routing?: 'direct' | undefined;
  /** Makes the load a closed loop with this many ops in flight, whatever the rate. */
  readonly inFlight?: number | undefined;
  readonly names?: number | undefined;
  readonly namesFile?: string;
  readonly ownersFile?: string;
  readonly opsPerFrame?: number | undefined;
  readonly sockets?: number | undefined;
  readonly clients?: number | undefined;
  readonly holdMs?: number | undefined;
  readonly ttlMs?: number | undefined;
  readonly processes?: number | undefined;
  readonly drainSeconds?: number;
  readonly isSpinning?: boolean | undefined;
  readonly usesSentOnce?: boolean | undefined;
  /** The benchmark causes faults, so failed ops are a result. */
  readonly expectsErrors?: boolean;
  /** A certificate authority to trust. */
  readonly caFile?: string | undefined;
  /** Called when the warm-up has ended. The load stops when the promise settles, and prints nothing. */
  readonly until?: () => Promise<unknown>;
}

/**
 * Runs the load driver. Unexpected errors, which the driver prints, make this process exit with 1.
 *
 * @param others pids, by label, of other processes whose CPU usage is measured
 * @param signal kills the driver; its reason is thrown
 */
export async function runLoadDriver(
  run: LoadRun,
  others: ReadonlyMap<string, number> = new Map(),
  signal?: AbortSignal,
): Promise<Measured<LoadResult>> {
  const flags: Readonly<Record<string, string | number | undefined>> = {
    url: run.url,
    workload: run.workload,
    profile: 'steady',
    rate: run.inFlight === undefined ? run.rate : undefined,
    'setup-rate': readWorkload(run.workload).parts.some(({ before }) => before.length > 0)
      ? SETUP_RATE
      : undefined,
    seconds: run.seconds,
    warmup: run.warmupSeconds,
    protocol: run.protocol,
    routing: run.routing,
    'in-flight': run.inFlight,
    names: run.names,
    'names-file': run.namesFile,
    'owners-file': run.ownersFile,
    'ops-per-frame': run.opsPerFrame,
    sockets: run.sockets,
    clients: run.clients,
    hold: run.holdMs,
    ttl: run.ttlMs,
    processes: run.processes,
    drain: run.drainSeconds,
    json: '-',
  };
  const given = Object.entries(flags).filter(([, value]) => value !== undefined);
  const args = given.flatMap(([name, value]) => [`--${name}`, String(value)]);
  // The benchmarks read the servers' metrics themselves.
  args.push('--no-metrics');
  if (run.isSpinning === true) args.push('--spin');
  if (run.usesSentOnce === false) args.push('--no-sent-once');
  const env = { ...process.env, ...(run.caFile !== undefined && { NODE_EXTRA_CA_CERTS: run.caFile }) };
  const measured = await runProgram<LoadResult>(LOAD_DRIVER, args, others, signal, env, run.until);
  const { result } = measured;
  if (!isSafe(result) || (!run.expectsErrors && hasErrorsBesidesOverload(result))) process.exitCode = 1;
  return measured;
}

/** Runs the ceiling. `others` and `signal` work as in `runLoadDriver`. */
export async function runCeilingProgram(
  settings: CeilingSettings,
  others: ReadonlyMap<string, number>,
  signal?: AbortSignal,
): Promise<Measured<CeilingResult>> {
  return runProgram<CeilingResult>(CEILING, [JSON.stringify(settings)], others, signal);
}

/** Runs a program that prints its result as JSON. `others` and `signal` work as in `runLoadDriver`. */
export async function runProgram<T extends Record<'fromWallMs' | 'toWallMs', number>>(
  url: URL,
  args: readonly string[],
  others: ReadonlyMap<string, number>,
  signal?: AbortSignal,
  env = process.env,
  until?: LoadRun['until'],
): Promise<Measured<T>> {
  signal?.throwIfAborted();
  const program = fileURLToPath(url);
  const stderr = until === undefined ? 'inherit' : 'pipe';
  const child = spawn(process.execPath, [program, ...args], { env, stdio: ['ignore', 'pipe', stderr] });
  killAtExit(child);
  const messages = until === undefined ? [] : stopAfter(child, until);
  const sampler = new CpuSampler(new Map([...others, ['load', child.pid!]]));
  const steal = stealFromNow();
  let output = '';
  child.stdout!.setEncoding('utf8').on('data', (text: string) => (output += text));
  const end = (): void => void child.kill('SIGKILL');
  signal?.addEventListener('abort', end);
  const code = await new Promise<number | null>((resolve) => child.once('close', resolve));
  signal?.removeEventListener('abort', end);
  sampler.stop();
  signal?.throwIfAborted();
  if (output === '')
    throw new Error([`${program} exited with ${code} and no result`, ...messages].join('\n'));
  const result = JSON.parse(output) as T;
  return { result, cpu: sampler.between(result.fromWallMs, result.toWallMs), steal: steal() };
}

/** Follows the driver's progress lines, in which the warm-up has negative times. Collects its other lines. */
function stopAfter(driver: ChildProcess, until: () => Promise<unknown>): string[] {
  const messages: string[] = [];
  const stop = (): void => void driver.kill('SIGTERM');
  let stopping: Promise<void> | undefined;
  createInterface(driver.stderr!).on('line', (line) => {
    const atSeconds = /^ *(-?\d+) s /.exec(line)?.[1];
    if (atSeconds === undefined) messages.push(line);
    else if (Number(atSeconds) >= 0) stopping ??= until().then(stop, stop);
  });
  return messages;
}
