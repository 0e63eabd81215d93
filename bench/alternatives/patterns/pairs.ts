/** The rows in which Holdfast, Redis and other sides take turns. All servers of one storage run throughout. */
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { median } from '../../../loadtest/results/statistics.ts';
import { interleave } from '../../runner/interleave.ts';
import { type LoopRow, type LoopTask, summaryOf } from './closed-loop.ts';
import type { LibraryName } from './libraries.ts';
import { type Pattern, type PatternName, PATTERNS, type Storage } from './patterns.ts';
import { setupOf, startServers } from './servers.ts';

export type Rival = 'release' | 'redis' | 'etcd';
export type Side = 'holdfast' | Rival;

/** Only replicated rows have the side `etcd`, and only a run with `--release` has `release`. */
export interface PairRow extends Partial<Record<Side, LoopRow>> {
  readonly name: PatternName;
  /** Holdfast's rate ÷ the rival's: the median over the runs. */
  readonly ratios: Partial<Record<Rival, number>>;
  readonly holdfast: LoopRow;
  readonly redis: LoopRow;
}

export interface PairPlan extends Pick<LoopTask, 'warmup' | 'seconds' | 'release'> {
  readonly runs: number;
  readonly workers: number | undefined;
  /** Returns no row if the measurement fails. */
  readonly measure: (task: LoopTask, label: string) => Promise<LoopRow[]>;
}

type SideTask = Omit<LoopTask, 'name'> & { readonly side: Side };

/** slow-disk.c adds this to each flush. */
const SLOW_FLUSH_MS = 1;
/** Enough callers that the servers' code is soon compiled. */
const WARM_UPS = { fast: 'default-16', slow: 'slow-16', replicated: 'replicated-16' } as const;

export async function measurePairs(
  all: Cluster,
  names: readonly PatternName[],
  plan: PairPlan,
): Promise<PairRow[]> {
  const pairs: PairRow[] = [];
  for (const [storage, ofStorage] of Map.groupBy(names, (name) => (PATTERNS[name] as Pattern).storage!)) {
    const cluster = await all.startAnother(storage);
    const sides = await startSides(cluster, storage, plan);
    for (const side of sides) await warmUp(side, storage, plan);
    for (const name of ofStorage) pairs.push(...(await measurePair(name, sides, plan)));
    await cluster.stop();
  }
  return pairs;
}

async function startSides(cluster: Cluster, storage: Storage, plan: PairPlan): Promise<SideTask[]> {
  const { warmup, seconds, release, workers } = plan;
  const setup = { ...(await setupOf(storage)), lanes: workers };
  const start = async (side: Side, library: LibraryName, program?: string): Promise<SideTask> => ({
    ...(await startServers(library, cluster, { ...setup, program })),
    ...{ side, library, warmup, seconds, release: program },
  });
  const sides = [await start('holdfast', 'holdfast')];
  if (release !== undefined) sides.push(await start('release', 'holdfast', release));
  if (storage !== 'replicated') return [...sides, await start('redis', 'redis-semaphore')];
  return [...sides, await start('redis', 'redlock'), await start('etcd', 'etcd')];
}

/** On the slow disk it also proves the delay, which a server would escape by flushing with another call. */
async function warmUp(task: SideTask, storage: Storage, { measure, warmup }: PairPlan): Promise<void> {
  if (task.library === 'holdfast' && warmup > 0)
    await measure({ ...task, name: WARM_UPS[storage], warmup: 3 * warmup }, `warm-up of ${task.side}: `);
  if (storage !== 'slow') return;
  const probe = { ...task, name: 'slow-1', warmup: 0.1, seconds: 0.1 } as const;
  const [row] = await measure(probe, `the disk of ${task.side}: `);
  if (row?.p50Ms < SLOW_FLUSH_MS)
    throw new Error(`the disk of ${task.side} is not slow: an acquire takes only ${row.p50Ms} ms`);
}

async function measurePair(
  name: PatternName,
  sides: readonly SideTask[],
  plan: PairPlan,
): Promise<PairRow[]> {
  const measure = (task: SideTask): Promise<LoopRow[]> => plan.measure({ ...task, name }, `${task.side}: `);
  const rows = (await interleave(sides, plan.runs, measure, 'mirrored')).map((runs) => runs.flat());
  if (rows.some(({ length }) => length < plan.runs)) return [];
  const ratioTo = (theirs: readonly LoopRow[]): number =>
    median(rows[0].map(({ perSecond }, run) => perSecond / theirs[run].perSecond));
  const ratios = Object.fromEntries(sides.map(({ side }, i) => [side, ratioTo(rows[i])]).slice(1));
  const summaries = Object.fromEntries(sides.map(({ side }, i) => [side, summaryOf(rows[i])[0]]));
  return [{ name, ratios, ...summaries } as PairRow];
}
