/** Runs one load in its own process, and measures the CPU usage of the load and the servers. */
import type { LoadResult } from '../../loadtest/results/result.ts';
import { type LoadRun, runLoadDriver, runProgram } from '../load/driver.ts';
import { CoresSampler } from '../system/cores.ts';
import type { Alternative, DriverTarget, RunningAlternative } from './alternative.ts';
import type { LoadOrder } from './load.ts';

export interface Measured extends LoadResult {
  /** By label; `load` is the load process. */
  readonly cores: Readonly<Record<string, number>>;
  readonly steal?: number;
}

export type Order = Omit<LoadOrder, 'client' | 'target'>;

const LOAD = new URL('./load.ts', import.meta.url);
/** Extra time for the load to connect, prepare its names and wait for outstanding responses. */
const EXTRA_MS = 60_000;

export async function runLoad(
  { client }: Alternative,
  { pids, target }: RunningAlternative,
  order: Order,
): Promise<Measured> {
  const signal = AbortSignal.timeout(Math.ceil(order.warmupMs + order.ms + EXTRA_MS));
  const sampler = new CoresSampler(pids);
  const running =
    client === undefined
      ? runLoadDriver(driverRun(target as DriverTarget, order), new Map(), signal)
      : runProgram<LoadResult>(LOAD, [JSON.stringify({ ...order, client, target })], new Map(), signal);
  const { result, cpu, steal } = await running.finally(() => sampler.stop());
  const cores = { ...sampler.between(result.fromWallMs, result.toWallMs), load: cpu.get('load')!.total };
  return { ...result, timeline: [], cores, steal };
}

/** Has the load driver do what measure.ts does with the other clients. */
function driverRun(target: DriverTarget, order: Order): LoadRun {
  const { names, locksPerBlock, concurrency, opsPerSecond } = order;
  const inFlight = concurrency * locksPerBlock;
  return {
    ...{ ...target, workload: 'acquire-release', names, opsPerFrame: locksPerBlock },
    ...{ seconds: order.ms / 1_000, warmupSeconds: order.warmupMs / 1_000, rate: opsPerSecond ?? 1 },
    ...(opsPerSecond === undefined && { inFlight }),
  };
}
