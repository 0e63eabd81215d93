/** One run of a profile, or of its ceiling, on a running system. */
import { peakResidentBytes, type ProcessCpu, residentBytes } from '../../loadtest/cpu.ts';
import { runCeilingProgram } from '../load/driver.ts';
import { applyLoad } from '../load/load.ts';
import { auditLagFromNow } from '../system/audit-lag.ts';
import { CACHED_READS, scrapeSum } from '../system/scrape.ts';
import type { Target } from '../system/security.ts';
import { etcdBytesOf, growthFromNow, pidsOf, type RunningSystem } from '../system/system.ts';
import type { Profile } from '../../loadtest/slo/config.ts';
import type { Counters, Footprint } from '../../loadtest/slo/records.ts';
import { duringRollout } from './rollout.ts';

/** How long to wait for outstanding responses. */
export const DRAIN_SECONDS = 10;

const COUNTERS = [
  'holdfast_commit_duration_seconds_count',
  'nodejs_gc_duration_seconds_count',
  'nodejs_gc_duration_seconds_sum',
];
const FSYNCS = ['etcd_disk_wal_fsync_duration_seconds_count', 'etcd_disk_wal_fsync_duration_seconds_sum'];

export async function measureCeiling(system: RunningSystem, profile: Profile, signal: AbortSignal) {
  const { rate, seconds, warmupSeconds, opsPerFrame = 64 } = profile;
  const settings = { shards: system.cluster.endpoints, rate, opsPerFrame, warmupSeconds, seconds };
  const { cpu, ...measured } = await runCeilingProgram(settings, system.pids, signal);
  return { ...measured, cpu: labelled(cpu), footprint: footprintOf(system) };
}

export async function measureProfile(
  whole: RunningSystem,
  profile: Profile,
  signal: AbortSignal,
  isQuick: boolean,
) {
  // In a rollout, only the first process gets load and is measured.
  const pids = new Map([...whole.pids].filter(([label]) => !/^holdfast p[^0]/.test(label)));
  const system = profile.rollout ? { ...whole, targets: whole.targets.slice(0, 1), pids } : whole;
  const load = measureLoad(system, profile, signal);
  const all = profile.rollout ? duringRollout(whole.processes!, load, profile.warmupSeconds, !isQuick) : load;
  // If a server died, report that instead of the driver's error.
  const measured = await all.finally(() => checkAlive(system));
  // Node writes a profile only if the process ends by itself.
  await (whole.processes ?? whole.targets[0].server).stop();
  return measured;
}

async function measureLoad(system: RunningSystem, profile: Profile, signal: AbortSignal) {
  const countersUntilNow = await countersFromNow(system);
  const auditLagAfter = await auditLagFromNow(system);
  const { spin: isSpinning, sentOnce: usesSentOnce, servers, redis, names } = profile;
  const separatesForwarded = servers > 1 && redis && names !== undefined;
  const load = { ...profile, isSpinning, usesSentOnce, separatesForwarded, drainSeconds: DRAIN_SECONDS };
  const { result, cpu, steal } = await applyLoad(system, load, signal);
  const [counters, auditLagMs] = await Promise.all([countersUntilNow(), auditLagAfter(result.toWallMs)]);
  // The per-second histograms are only needed for merging, and they make up most of the file.
  const timeline = result.timeline.map((second) => ({ ...second, histogram: '' }));
  const more = {
    steal,
    footprint: footprintOf(system),
    counters,
    ...(auditLagMs !== undefined && { auditLagMs }),
  };
  return { result: { ...result, timeline }, cpu: labelled(cpu), ...more };
}

/** slo.json calls the processes "holdfast", "holdfast-2", "etcd", "etcd-2" and so on. */
function labelled(cpu: ReadonlyMap<string, ProcessCpu>): Record<string, ProcessCpu> {
  const suffix = (_: string, i: string): string => (i === '0' ? '' : `-${Number(i) + 1}`);
  return Object.fromEntries([...cpu].map(([label, used]) => [label.replace(/ [pm](\d+)$/, suffix), used]));
}

function checkAlive({ cluster, targets }: RunningSystem): void {
  if (cluster.shards[0].members.some(({ pid }) => pid === undefined))
    throw new Error('etcd ended during the run');
  const ended = targets.find(({ server }) => !server.isRunning);
  if (ended === undefined) return;
  const words = ended.server.output.trim().split('\n').slice(-3).join(' · ');
  throw new Error(`Holdfast ended during the run${words === '' ? '' : `: ${words}`}`);
}

function footprintOf(system: RunningSystem): Footprint {
  const first: Target | undefined = system.targets[0];
  return {
    ...etcdBytesOf(system),
    etcdMemoryBytes: residentBytes(pidsOf(system, 'etcd')[0]),
    ...(first && { holdfastMemoryBytes: peakResidentBytes(first.server.pid) }),
  };
}

/** Starts counting, in the first process and the first etcd member. Call the returned function after the run. */
async function countersFromNow({ cluster, targets, setup }: RunningSystem): Promise<() => Promise<Counters>> {
  const readFsyncs = () => Promise.all(FSYNCS.map((metric) => scrapeSum(cluster.endpoints[0][0], metric)));
  const fsyncsBefore = await readFsyncs();
  const counters = await growthFromNow(targets.slice(0, 1), COUNTERS);
  const reads = await growthFromNow(targets, CACHED_READS);
  const fromMs = performance.now();
  return async () => {
    const [commits, collections, collectionSeconds] = await counters();
    const [fsyncs, fsyncSeconds] = (await readFsyncs()).map((total, i) => total - fsyncsBefore[i]);
    const [hits, misses] = await reads();
    return {
      commitsPerSecond: commits / ((performance.now() - fromMs) / 1000),
      fsyncMs: (1000 * fsyncSeconds) / Math.max(1, fsyncs),
      collections,
      collectionMs: 1000 * collectionSeconds,
      ...(setup.redis && { cacheHits: hits / Math.max(1, hits + misses) }),
    };
  };
}
