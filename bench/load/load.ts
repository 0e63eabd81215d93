/** The one way to apply load to a running system: the load driver, in its own process. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { coresByPart, type CoresByPart } from '../../loadtest/cpu.ts';
import { failuresOf, isSafe, type LoadResult, mergeResults } from '../../loadtest/results/result.ts';
import { Owners } from '../../harness/servers/owners.ts';
import { type LoadRun, type Measured, runLoadDriver } from './driver.ts';
import { sum } from '../../loadtest/results/statistics.ts';
import type { Target } from '../system/security.ts';
import { entriesOf, growthFromNow, type Memory, memoryOf, type RunningSystem } from '../system/system.ts';

/** Locks acquired per driver run while filling. The driver keeps all frames of a run in memory. */
const FILL_NAMES = 1_000_000;
const COMMITS = ['holdfast_commit_duration_seconds_count', 'holdfast_commit_duration_seconds_sum'];

export interface SystemLoad extends Omit<LoadRun, 'url'> {
  /** Who owns the names that are sent to a process: that process, other processes, or any process. */
  readonly owner?: 'own' | 'others' | 'any';
  /** Whether reads that are forwarded to their owner get their own latencies. It needs `names`. */
  readonly separatesForwarded?: boolean;
  /** The processes that get the load. The default is the gateways if there are any, or else all owners. */
  readonly through?: readonly Target[];
}

export interface LoadFigures extends Pick<LoadResult, 'offered' | 'achieved' | 'errors'> {
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly p99Ms: number;
  /** The total over all workers and shards. */
  readonly commitsPerSecond: number;
  /** Mean round trip of a commit. */
  readonly commitMs: number;
  /** Ops that failed, got no response, were lost or were never sent. */
  readonly failed: number;
  /** The share of responses that are expected rejections. */
  readonly refused: number;
  readonly steal?: number;
  readonly memory: Memory;
  readonly cores: CoresByPart;
}

/** Acquires `names` more locks and leaves them held. */
export async function fill(system: RunningSystem, names: number): Promise<void> {
  const load = { workload: 'hold', rate: 640, seconds: 0.2, warmupSeconds: 0, opsPerFrame: 64 };
  for (let left = names; left > 0; left -= FILL_NAMES) {
    const { figures } = await measureLoad(system, { ...load, names: Math.min(left, FILL_NAMES) });
    if (figures.failed > 0)
      throw new Error(`acquiring the held locks failed: ${JSON.stringify(figures.errors)}`);
  }
}

/** Needs nothing of the servers afterwards, so they may fail meanwhile. `signal` kills the driver. */
export async function applyLoad(
  system: RunningSystem,
  load: SystemLoad,
  signal?: AbortSignal,
): Promise<Measured<LoadResult>> {
  const runs = await driverRuns(system, load);
  // The first driver run samples the servers.
  const ended = await Promise.all(
    runs.map((run, i) => runLoadDriver(run, i === 0 ? system.pids : new Map(), signal)),
  );
  return runs.length === 1 ? ended[0] : { ...ended[0], result: mergeResults(ended.map((run) => run.result)) };
}

/** Like `applyLoad`, with the figures of the servers. Throws if the driver sees a safety violation. */
export async function measureLoad(
  system: RunningSystem,
  load: SystemLoad,
): Promise<Measured<LoadResult> & { figures: LoadFigures }> {
  const committed = await growthFromNow(system.targets, COMMITS);
  const { result, cpu, steal } = await applyLoad(system, load);
  if (!isSafe(result)) throw new Error(`violations: ${result.safety.examples.join('; ')}`);
  const [commits, commitSeconds] = await committed();
  const { offered, achieved, errors } = result;
  const { p50Ms, p95Ms, p99Ms } = result.latency;
  const figures = {
    ...{ offered, achieved, p50Ms, p95Ms, p99Ms, errors, steal, failed: failuresOf(result) },
    refused: sum(Object.values(result.refusals)) / Math.max(1, result.answered),
    // Almost nothing is committed during the driver's startup and drain.
    commitsPerSecond: commits / (load.seconds + load.warmupSeconds),
    commitMs: (commitSeconds * 1000) / Math.max(1, commits),
    memory: memoryOf(system),
    cores: { ...coresByPart(cpu, system.setup.lanes), load: result.cpuSeconds / result.seconds },
  };
  return { figures, result, cpu, steal };
}

/** One driver for all processes or, if it matters who owns the names, one for each process. */
async function driverRuns(system: RunningSystem, load: SystemLoad): Promise<LoadRun[]> {
  const { owner = 'any', names = 131_072, opsPerFrame = 64, sockets = 8, through = entriesOf(system) } = load;
  const count = through.length;
  const url = through.map(({ wsUrl }) => wsUrl).join(',');
  const run = {
    ...load,
    url,
    caFile: through[0].caFile,
    ...(system.gateways.length > sockets && { sockets: count }),
  };
  if (!load.separatesForwarded && (owner === 'any' || count === 1)) return [run];
  const owners = await Owners.read(system.cluster.endpoints);
  const addresses = through.map(({ server }) => new URL(server.url).host);
  const prefix = `bench-${randomBytes(3).toString('hex')}-`;
  const nameOf = (i: number): string => prefix + String(i).padStart(8, '0');
  const ownerOf = (name: string): number => {
    const index = addresses.indexOf(owners.addressOf(name));
    if (index < 0) throw new Error('a slot has no owner among the processes that were started');
    return index;
  };
  const fileOf = (name: string, lines: readonly unknown[]): string => {
    const path = join(system.cluster.folder, `${name}.txt`);
    writeFileSync(path, lines.join('\n'));
    return path;
  };
  if (load.separatesForwarded) {
    const all = Array.from({ length: names }, (_, i) => nameOf(i));
    return [{ ...run, namesFile: fileOf('names', all), ownersFile: fileOf('owners', all.map(ownerOf)) }];
  }
  const wanted = Math.ceil(names / count / opsPerFrame) * opsPerFrame;
  const lists = through.map((): string[] => []);
  for (let i = 0; lists.some((list) => list.length < wanted); i++) {
    const owning = ownerOf(nameOf(i));
    // Spread the names of each owner over all other processes.
    const contacted = owner === 'own' ? owning : (owning + 1 + (i % (count - 1))) % count;
    if (lists[contacted].length < wanted) lists[contacted].push(nameOf(i));
  }
  const share = { ...load, rate: load.rate / count, sockets: Math.ceil(sockets / count), names: wanted };
  return through.map(({ wsUrl }, i) => ({ ...share, url: wsUrl, namesFile: fileOf(`names-${i}`, lists[i]) }));
}

export function holdfastCores({ front, lanes: workers, other }: CoresByPart): number {
  return front + workers + other;
}
