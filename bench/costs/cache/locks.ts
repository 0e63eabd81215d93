/**
 * Compares lock ops with and without a cache. Both clusters get the same requests: acquires and releases of
 * many locks, and repeated cached reads of some of them. Without a cache, those reads are served as strong
 * reads. Only the acquires and releases are judged.
 *
 * Two clusters of three processes run side by side and take the load alternately, so both are warm and noise
 * affects both equally. After half of the turns, two new clusters start in the opposite order, because the
 * one that starts first may be placed better by the operating system.
 */
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { CACHED_READS } from '../../system/scrape.ts';
import { medianRatio } from '../../../loadtest/results/statistics.ts';
import { comparisonText, interleave, type Metrics, summarize } from '../../runner/interleave.ts';
import { applyLoad, costsPerOp, measureLoad } from '../../load/load.ts';
import { type RunningSystem, startSystem, totalsOf } from '../../system/system.ts';

export type LocksOptions = Readonly<
  Record<'rate' | 'reads' | 'readNames' | 'seconds' | 'turns' | 'warmup', number>
>;

const PROCESSES = 3;
const SOCKETS = 12;
const NAMES = 32_768;
const READS_PER_FRAME = 16;
/** The maximum slowdown that a cache may cause. */
const PART = 0.05;

async function load(system: RunningSystem, options: LocksOptions, seconds: number): Promise<Metrics> {
  const { rate, reads, readNames } = options;
  const all = { namesFile: namesFileOf(system), seconds, warmupSeconds: 1, sockets: SOCKETS };
  const read = { workload: 'cached-reads', rate: reads, names: readNames, opsPerFrame: READS_PER_FRAME };
  const [{ figures, cpu }] = await Promise.all([
    measureLoad(system, { ...all, workload: 'acquire-release', rate, names: NAMES }),
    reads > 0 && applyLoad(system, { ...all, ...read }),
  ]);
  const { achieved, p50Ms, p95Ms } = figures;
  const [hits, misses] = await totalsOf(system.targets, CACHED_READS);
  const redisUs = (1e6 * (cpu.get('redis')?.total ?? 0)) / achieved;
  return { achieved, p50Ms, p95Ms, ...costsPerOp(figures), redisUs, hits: hits / Math.max(1, hits + misses) };
}

function namesFileOf({ cluster }: RunningSystem): string {
  return join(cluster.folder, 'names.txt');
}

/** Starts both clusters in the given order and loads them alternately. */
async function inOrder(cluster: Cluster, options: LocksOptions, caches: boolean[]) {
  const systems: RunningSystem[] = [];
  for (const redis of caches) {
    const system = await startSystem(cluster, { processes: PROCESSES, redis });
    const run = randomBytes(3).toString('hex');
    const names = Array.from({ length: NAMES }, (_, i) => `${run}-${String(i).padStart(8, '0')}`);
    await writeFile(namesFileOf(system), names.join('\n'));
    systems.push(system);
  }
  for (const system of systems) await load(system, options, options.warmup);
  const turn = (system: RunningSystem) => load(system, options, options.seconds);
  const turns = await interleave(systems, Math.ceil(options.turns / 2), turn, 'mirrored');
  say(comparisonText(turns.map((runs, i) => summarize(caches[i] ? 'cache on' : 'cache off', runs))));
  for (const system of systems) await system.cluster.kill();
  return turns;
}

/** Sets the exit code to 1 unless the locks are as fast with a cache as without. */
export async function locks(cluster: Cluster, options: LocksOptions): Promise<object> {
  const [offFirst, onSecond] = await inOrder(cluster, options, [false, true]);
  const [onFirst, offSecond] = await inOrder(cluster, options, [true, false]);
  const off = summarize('cache off', [...offFirst, ...offSecond]);
  const on = summarize('cache on', [...onSecond, ...onFirst]);
  const [rate, p95] = ['achieved', 'p95Ms'].map((name) => medianRatio(on.runs, off.runs, (run) => run[name]));
  const isMet = rate >= 1 - PART && p95 <= 1 + PART;
  console.log(comparisonText([off, on]));
  console.log(`with a cache: throughput × ${rate.toFixed(3)}, P95 × ${p95.toFixed(2)}`);
  console.log(`${isMet ? 'Met' : 'MISSED'}: both within ${PART * 100} %`);
  if (!isMet) process.exitCode = 1;
  return { rows: [off, on], isMet };
}
