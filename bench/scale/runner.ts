/**
 * Measures the points of each dimension in order, and restarts the system only if a point needs a different
 * one.
 */
import type { Cluster } from '../../test/servers/cluster.ts';
import { fill, measureLoad } from './measure/load.ts';
import { measureIdle } from './measure/idle.ts';
import { measureQueue } from './measure/queue.ts';
import type { Dimension, Point, Sample, Settings } from './point.ts';
import { RunningSystem } from './measure/system.ts';

export interface Failure {
  readonly dimension: string;
  readonly point: Point;
  readonly run: number;
  readonly reason: string;
}

export interface RunnerOptions {
  readonly settings: Settings;
  readonly runs: number;
  /** Each system is started in a child of this cluster. */
  readonly cluster: Cluster;
  readonly say: (line: string) => void;
}

export class Runner {
  readonly samples: Sample[] = [];
  readonly failures: Failure[] = [];
  private readonly options: RunnerOptions;
  private running: RunningSystem | undefined;
  private cluster: Cluster | undefined;
  /** The number of locks held in the running system. */
  private held = 0;
  private started = 0;

  constructor(options: RunnerOptions) {
    this.options = options;
  }

  /** Interleaves the runs, so that a slow phase of the machine affects all points. */
  async run(dimensions: readonly Dimension[]): Promise<void> {
    for (let run = 0; run < this.options.runs; run++) {
      for (const dimension of dimensions) {
        for (const point of dimension.points(this.options.settings)) await this.try(dimension, point, run);
        await this.stop();
      }
    }
  }

  async stop(): Promise<void> {
    const cluster = this.cluster;
    this.cluster = undefined;
    this.running = undefined;
    await cluster?.stop();
  }

  /** Records a point that cannot be measured as a failure, and continues with the others. */
  private async try(dimension: Dimension, point: Point, run: number): Promise<void> {
    const { say } = this.options;
    say(`${dimension.title}: ${point.x} ${dimension.axis.label}, ${point.series} (run ${run + 1})`);
    try {
      const sample = await this.measure(dimension.name, point, run);
      this.samples.push(sample);
      say(`  ${summaryOf(sample)}`);
    } catch (error) {
      const reason = (error as Error).message;
      this.failures.push({ dimension: dimension.name, point, run, reason });
      say(`  NOT MEASURED: ${reason}`);
      await this.stop().catch(() => {});
    }
  }

  private async measure(dimension: string, point: Point, run: number): Promise<Sample> {
    const { settings } = this.options;
    const running = await this.systemFor(point);
    switch (point.kind) {
      case 'idle':
        return { dimension, run, ...(await measureIdle(running, point, settings)) };
      case 'queue':
        return { dimension, run, ...(await measureQueue(running, point, settings)) };
      case 'load':
        await this.fillUp(running, point.held ?? 0);
        return { dimension, run, ...(await measureLoad(running, point, settings, this.cluster!.folder)) };
    }
  }

  private async systemFor(point: Point): Promise<RunningSystem> {
    const isSame = JSON.stringify(this.running?.system) === JSON.stringify(point.system);
    const held = point.kind === 'load' ? (point.held ?? 0) : 0;
    // Measure idle usage after a fresh start, not after load.
    const isFresh = point.kind !== 'idle' || point.sockets > 0;
    if (this.running !== undefined && isSame && isFresh && this.held <= held) return this.running;
    await this.stop();
    this.cluster = await this.options.cluster.startAnother(`system-${this.started++}`);
    this.held = 0;
    this.running = await RunningSystem.start(point.system, this.cluster);
    return this.running;
  }

  private async fillUp(running: RunningSystem, held: number): Promise<void> {
    if (held > this.held) await fill(running, held - this.held);
    this.held = held;
  }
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
