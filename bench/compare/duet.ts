/**
 * One run of two versions at the same time, each with its own etcd and load driver. Whatever slows the machine
 * slows both, so their ratio is much steadier than that of runs in turns. This is known as duet benchmarking.
 *
 *   start both ─► both drivers have warmed up ─► read counters ─► wait ─► read counters ─► stop both
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isSafe, type LoadResult } from '../../loadtest/results/result.ts';
import { mergeSeconds } from '../../loadtest/results/timeline.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import { runLoadDriver } from '../load/driver.ts';
import { SmallApplication } from '../load/small-application.ts';
import { sum } from '../../loadtest/results/statistics.ts';
import { valuesOf } from '../system/scrape.ts';
import { entriesOf, pidsOf, type RunningSystem, startSystem } from '../system/system.ts';
import { coresOf, Threads } from '../system/threads.ts';
import type { Observation } from './figures.ts';
import type { Row } from './rows.ts';

export interface Pace {
  readonly rate: number;
  readonly warmupSeconds: number;
  readonly seconds: number;
}

/** The drivers are stopped long before this. */
const DRIVER_SECONDS = 3_600;

/** The steps of requests on sessions. Their number differs between versions. */
const INNER_OPS = /"(stub\.\w+|session\.(join|activate))"/;

interface Side {
  readonly system: RunningSystem;
  readonly application: SmallApplication | undefined;
}

/** What the servers of one version did in the measured time. */
interface Work {
  readonly fromWallMs: number;
  readonly opsPerSecond: number;
  readonly cores: number;
}

/** @param programs the folder of each version, in the order in which they start */
export async function runDuet(
  parent: Cluster,
  programs: readonly string[],
  row: Row,
  pace: Pace,
): Promise<Observation[]> {
  const sides = await allOrFirstError(programs.map((program) => startSide(parent, program, row)));
  let warm = 0;
  let onAllWarm: () => void;
  const measuring = new Promise<void>((resolve) => (onAllWarm = resolve)).then(() =>
    Promise.all(sides.map(({ system }) => measure(system, row, pace.seconds))),
  );
  const until = (): Promise<unknown> => {
    if (++warm === sides.length) onAllWarm();
    return measuring;
  };
  const [work, ...results] = await Promise.all([
    measuring,
    ...sides.map(({ system }) => drive(system, row, pace, until)),
  ]);
  const observations = await Promise.all(sides.map((side, i) => observe(side, work[i], results[i], pace)));
  await Promise.all(sides.map(({ system }) => system.cluster.kill()));
  return observations;
}

/** Waits for all, so that no server starts after a failure has stopped the cluster. */
async function allOrFirstError<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}

async function startSide(parent: Cluster, program: string, { setup, figures }: Row): Promise<Side> {
  const system = await startSystem(parent, { lanes: 1, ...setup, program });
  if (!figures.some(({ field }) => field.startsWith('application')))
    return { system, application: undefined };
  const urls = entriesOf(system).map(({ server }) => server.url);
  return { system, application: system.cluster.stopLater(await SmallApplication.start({ urls })) };
}

async function drive(
  system: RunningSystem,
  { load }: Row,
  { rate, warmupSeconds }: Pace,
  until: () => Promise<unknown>,
): Promise<LoadResult> {
  const url = entriesOf(system)
    .map(({ wsUrl }) => wsUrl)
    .join(',');
  const times = { warmupSeconds, seconds: DRIVER_SECONDS, drainSeconds: 0, until };
  const { result } = await runLoadDriver({ ...load, ...times, url, rate, expectsErrors: true }, new Map());
  if (!isSafe(result))
    throw new Error(`${system.setup.program} is unsafe: ${result.safety.examples.join('; ')}`);
  return result;
}

async function measure(system: RunningSystem, { afterWarmup }: Row, seconds: number): Promise<Work> {
  afterWarmup?.(system);
  const before = await completedOps(system);
  const from = performance.now();
  const processes = pidsOf(system, 'holdfast').map((pid) => new Threads(pid));
  await sleep(seconds * 1_000);
  const ops = (await completedOps(system)) - before;
  return {
    fromWallMs: performance.timeOrigin + from,
    opsPerSecond: (ops * 1_000) / (performance.now() - from),
    cores: coresOf(processes.flatMap((threads) => threads.use())),
  };
}

/** The driver's own count leaves out ops that were due in the warm-up, so it can be 0 while a server works. */
async function completedOps({ targets }: RunningSystem): Promise<number> {
  const texts = await Promise.all(targets.map((target) => target.get('/metrics')));
  const series = texts.flatMap((text) => [...valuesOf(text, 'holdfast_ops_total')]);
  return sum(
    series.map(([labels, count]) => (labels.includes('code="ok"') && !INNER_OPS.test(labels) ? count : 0)),
  );
}

async function observe(
  { application }: Side,
  work: Work,
  result: LoadResult,
  { rate }: Pace,
): Promise<Observation> {
  // The driver that warmed up first has recorded seconds before the measured time.
  const skippedSeconds = (work.fromWallMs - result.fromWallMs) / 1_000;
  const seconds = result.timeline.filter(({ atSeconds }) => atSeconds > skippedSeconds);
  const { p50Ms, p95Ms, answered, errors } = mergeSeconds(seconds, 0);
  const seen = await application?.take();
  return {
    // A version that works off a backlog from the warm-up is not faster than one that had none.
    completed: Math.min(work.opsPerSecond, rate),
    cpuUsPerOp: (work.cores * 1e6) / Math.max(1, work.opsPerSecond),
    p50Ms,
    p95Ms,
    rejectedPercent: (100 * errors) / Math.max(1, answered + errors),
    applicationP99Ms: seen?.p99Ms ?? 0,
    applicationLost: seen?.lost ?? 0,
  };
}
