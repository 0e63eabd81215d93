/**
 * Measures the points of each dimension in order, and restarts the system only if a point needs a different
 * one.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { fill, measureLoad } from '../../load/load.ts';
import { measureIdle } from './measure/idle.ts';
import { measureQueue } from './measure/queue.ts';
import type { Dimension, Load, Point, Sample, Settings } from './point.ts';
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
      this.samples.push({
        dimension: dimension.name,
        run,
        ...(await measure(system, point, this.settings)),
      });
      say(`  ${summaryOf(this.samples.at(-1)!)}`);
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
    const held = point.kind === 'load' ? (point.held ?? 0) : 0;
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

async function measure(system: RunningSystem, point: Point, settings: Settings) {
  if (point.kind === 'idle') return measureIdle(system, point, settings);
  if (point.kind === 'queue') return measureQueue(system, point, settings);
  const { seconds, warmupSeconds } = settings;
  const workload = await workloadOf(point.load, system.cluster.folder);
  const { figures } = await measureLoad(system, { ...point.load, workload, seconds, warmupSeconds });
  return { point, ...figures, distanceMs: system.distanceMs, depthMax: LIMITS.pipelineDepthMax };
}

/** Returns the driver's workload: its name, or a generated file if the load has a Zipf distribution. */
async function workloadOf({ workload, zipf, rate, names }: Load, folder: string): Promise<string> {
  if (zipf === undefined) return workload;
  const path = join(folder, `zipf-${zipf}.yaml`);
  const popularity = zipf === 0 ? 'uniform' : { zipf };
  const steps = { expect: ['lock_held'], cycle: ['acquire', { hold: 5 }, 'release'] };
  await writeFile(path, JSON.stringify({ about: 'hot names', rate, names, popularity, ...steps }));
  return path;
}

function summaryOf(sample: Sample): string {
  const memory = `${(sample.memory.holdfast / 1e6).toFixed(0)} MB`;
  if ('threads' in sample) {
    return `${(100 * (sample.cores.front + sample.cores.other)).toFixed(2)} % of a core, ${memory}`;
  }
  const times = `P50 ${sample.p50Ms.toFixed(2)}, P95 ${sample.p95Ms.toFixed(2)} ms`;
  const failed = sample.failed === 0 ? '' : `, FAILED ${sample.failed}`;
  if ('handOffsPerSecond' in sample) {
    return `${sample.handOffsPerSecond.toFixed(0)} hand-offs/s, ${times}${failed}`;
  }
  return `${sample.achieved.toFixed(0)} of ${sample.offered.toFixed(0)} ops/s, ${times}, ${memory}${failed}`;
}
