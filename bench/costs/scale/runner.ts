/**
 * Measures the points of each dimension in order, and restarts the system only if a point needs a different
 * one.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { fill, measureLoad } from '../../load/load.ts';
import type { Dimension, Load, Point, Sample, Settings } from './point.ts';
import { recordText } from '../../../loadtest/report/report.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';
import { interleave } from '../../runner/interleave.ts';

export interface Failure {
  readonly dimension: string;
  readonly point: Point;
  readonly run: number;
  readonly reason: string;
}

/** A system of a group gets this many warm-ups before its first point. */
const FIRST_WARMUPS = 6;
const WAIT_MS = 300_000;

export class Runner {
  readonly samples: Sample[] = [];
  readonly failures: Failure[] = [];
  private readonly cluster: Cluster;
  private readonly settings: Settings;
  private readonly systems = new Map<string, RunningSystem>();

  constructor(cluster: Cluster, settings: Settings) {
    this.cluster = cluster;
    this.settings = settings;
  }

  async run(dimension: Dimension, runs: number): Promise<void> {
    const all = dimension.points(this.settings);
    for (const group of new Set(all.map((point) => point.group))) {
      const points = all.filter((point) => point.group === group);
      await interleave(points, runs, (point, run) => this.try(dimension, point, run));
      await this.stop();
    }
  }

  /** Records a point that cannot be measured as a failure, and continues with the others. */
  private async try(dimension: Dimension, point: Point, run: number): Promise<void> {
    say(`${dimension.title}: ${point.x} ${dimension.axis.label}, ${point.series} (run ${run + 1})`);
    try {
      const system = await this.systemFor(point);
      const sample = { dimension: dimension.name, run, ...(await measure(system, point, this.settings)) };
      this.samples.push(sample);
      const { offered, achieved, p50Ms, p95Ms, failed } = sample;
      say(`  ${recordText({ offered, achieved, p50Ms, p95Ms, failed })}`);
    } catch (error) {
      const reason = (error as Error).message;
      this.failures.push({ dimension: dimension.name, point, run, reason });
      say(`  NOT MEASURED: ${reason}`);
      await this.stop();
    }
  }

  private async stop(): Promise<void> {
    this.systems.clear();
    await this.cluster.kill();
  }

  private async systemFor(point: Point): Promise<RunningSystem> {
    const held = point.held ?? 0;
    const key = JSON.stringify([point.system, held]);
    if (this.systems.has(key)) return this.systems.get(key)!;
    if (!point.group) await this.stop();
    const system = await startSystem(this.cluster, point.system);
    this.systems.set(key, system);
    await fill(system, held);
    const seconds = FIRST_WARMUPS * this.settings.warmupSeconds;
    if (point.group && seconds > 0)
      await measure(system, point, { ...this.settings, seconds, warmupSeconds: 0 });
    return system;
  }
}

async function measure(system: RunningSystem, point: Point, { seconds, warmupSeconds }: Settings) {
  const { waiters } = point.load;
  const workload = await workloadOf(point.load, system.cluster.folder);
  const queue = waiters && { clients: waiters, inFlight: waiters };
  const { figures, result } = await measureLoad(system, {
    ...point.load,
    ...queue,
    workload,
    seconds,
    warmupSeconds,
  });
  // The time in a queue grows with its length, so a queue is judged by its handoffs, each a release and a grant.
  const { p50Ms, p95Ms, p99Ms, count } = result.handOff;
  const handOffs = waiters && { p50Ms, p95Ms, p99Ms, achieved: (2 * count) / seconds };
  return { point, ...figures, ...handOffs, distanceMs: system.distanceMs, depthMax: LIMITS.pipelineDepthMax };
}

/** Returns the driver's workload: its name, or a generated file if clients compete for the names. */
async function workloadOf({ workload, zipf, waiters }: Load, folder: string): Promise<string> {
  if (zipf === undefined && waiters === undefined) return workload;
  const path = join(folder, 'contended.yaml');
  const steps = waiters
    ? { waitMs: WAIT_MS, cycle: ['acquire', { hold: 1 }, 'release'] }
    : { expect: ['lock_held'], cycle: ['acquire', { hold: 5 }, 'release'] };
  await writeFile(
    path,
    JSON.stringify({ about: 'contended', popularity: zipf ? { zipf } : 'uniform', ...steps }),
  );
  return path;
}
