/** Measures the capacity of a new cluster, and then offers it multiples of that, beside a small application. */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { residentBytes } from '../../../loadtest/cpu.ts';
import type { LoadResult } from '../../../loadtest/results/result.ts';
import { killAtExit } from '../../../src/cli/dev/servers/children.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { completedRate } from '../../load/completed-rate.ts';
import type { LoadRun } from '../../load/driver.ts';
import { applyLoad } from '../../load/load.ts';
import { SmallApplication } from '../../load/small-application.ts';
import { sum } from '../../../loadtest/results/statistics.ts';
import { entriesOf, pidsOf, type RunningSystem, startSystem, totalsOf } from '../../system/system.ts';
import type { Case, Traffic } from './cases.ts';

export interface FloodOptions {
  /** The offered loads, as multiples of the capacity. They run one after the other. */
  readonly factors: readonly number[];
  readonly seconds: number;
  /** The length of each measurement of the capacity, and of the flood's unmeasured start. */
  readonly warmup: number;
  readonly program: string;
}

/** No cluster keeps up with this rate, so the number of open requests limits the load. */
const UNREACHABLE_RATE = 5_000_000;
const RECOVERY_MS = 2_000;
const MEMORY_SAMPLE_MS = 200;

/** A running cluster, and what it did at its capacity. */
interface Baseline {
  readonly system: RunningSystem;
  readonly app: SmallApplication;
  readonly atCapacity: Awaited<ReturnType<typeof drive>>;
}

export type FloodFigures = Awaited<ReturnType<typeof flood>>;

export async function measureFloods(
  parent: Cluster,
  which: Case,
  options: FloodOptions,
): Promise<FloodFigures[]> {
  const { setup, traffic } = which;
  const { factors, warmup, program } = options;
  const system = await startSystem(parent, { ...setup, program });
  const urls = entriesOf(system).map(({ server }) => server.url);
  const app = system.cluster.stopLater(await SmallApplication.start({ urls }));
  const atCapacity = await measureCapacity(system, traffic, warmup);
  const figures: FloodFigures[] = [];
  for (const factor of factors)
    figures.push(await flood({ system, app, atCapacity }, which, factor, options));
  await system.cluster.kill();
  return figures;
}

/** The best of several closed loops. More open requests make larger batches, and later loops run compiled code. */
async function measureCapacity(
  system: RunningSystem,
  traffic: Traffic,
  seconds: number,
): Promise<Baseline['atCapacity']> {
  const closedLoop = { rate: UNREACHABLE_RATE, seconds, warmupSeconds: seconds / 2 };
  const loops: Baseline['atCapacity'][] = [];
  for (const open of traffic.openAtCapacity) loops.push(await drive(system, traffic, open, closedLoop));
  return loops.reduce((best, one) => (completedRate(one.result) > completedRate(best.result) ? one : best));
}

async function flood(
  { system, app, atCapacity }: Baseline,
  { traffic, fault }: Case,
  factor: number,
  { seconds, warmup }: FloodOptions,
) {
  const capacity = completedRate(atCapacity.result);
  const before = await app.take();

  const busyLoop = fault === 'busy-loop' ? spawn(process.execPath, ['-e', 'for (;;);']) : undefined;
  if (busyLoop !== undefined) killAtExit(busyLoop);
  const victim = fault === 'kill' ? system.targets.at(-1) : undefined;
  const offered = Math.round(factor * capacity);
  const [{ result, memory }] = await Promise.all([
    drive(system, traffic, traffic.openInFlood, { rate: offered, seconds, warmupSeconds: warmup }),
    victim && sleep((warmup + seconds / 2) * 1_000).then(() => victim.server.signal('SIGKILL')),
  ]).finally(() => busyLoop?.kill());
  const [during] = await Promise.all([
    app.take(),
    sleep(Math.max(0, result.toWallMs + RECOVERY_MS - Date.now())),
  ]);
  const recovering = await app.take();
  await sleep(1_000);
  const after = await app.take();

  const periods = [before, during, recovering, after];
  const living = system.targets.filter((target) => target !== victim);
  const [evictions] = await totalsOf(living, ['holdfast_evictions_total']);
  return {
    capacity,
    offered,
    completed: completedRate(result),
    rejected: (result.errors['overloaded'] ?? 0) / seconds,
    p50Ms: result.latency.p50Ms,
    p95Ms: result.latency.p95Ms,
    memoryFactor: Math.max(...memory.map((bytes, i) => bytes / atCapacity.memory[i])),
    evictions,
    appP50Ms: during.p50Ms,
    appP99Ms: during.p99Ms,
    appErrors: sum(periods.flatMap(({ errors }) => Object.values(errors))),
    appLost: sum(periods.map(({ lost }) => lost)),
    appAfterP99Ms: after.p99Ms,
  };
}

/** Also returns the highest resident memory of each process. */
async function drive(
  system: RunningSystem,
  { load, hasOneTarget }: Traffic,
  open: number,
  pace: Pick<LoadRun, 'rate' | 'seconds' | 'warmupSeconds'>,
): Promise<{ result: LoadResult; memory: number[] }> {
  const through = entriesOf(system).slice(0, hasOneTarget ? 1 : undefined);
  const pids = pidsOf(system, 'holdfast');
  let memory = pids.map(residentBytes);
  const sampler = setInterval(() => {
    memory = pids.map((pid, i) => Math.max(memory[i], existsSync(`/proc/${pid}`) ? residentBytes(pid) : 0));
  }, MEMORY_SAMPLE_MS);
  const names = { names: open, ...(load.protocol && { clients: open }) };
  const run = { ...load, ...pace, ...names, through, workload: 'client-example', expectsErrors: true };
  const { result } = await applyLoad(system, run).finally(() => clearInterval(sampler));
  return { result, memory };
}
