/** Grades how the shards respond to the workers of this process. */
import type { FailureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardSample } from './inputs.ts';
import { ResponseMeter } from './meters.ts';
import { type Grade, type Report, worse } from '../peers/health-report.ts';

interface ShardMeters {
  /** By worker, because each has its own connection, and finds a failed etcd member at its own time. */
  readonly responses: ResponseMeter[];
  promptMs: number;
}

export class ShardGrades {
  private readonly promptAfterMs: number;
  private readonly timeoutMs: number;
  private meters = new Map<string, ShardMeters>();

  constructor({ silenceMs, graceMs }: FailureTimes) {
    // A worker needs up to a commit's timeout to leave a failed etcd member, which is no fault of its process.
    this.timeoutMs = Math.max(silenceMs + graceMs, LIMITS.commitTimeoutMs);
    this.promptAfterMs = Math.max(silenceMs, LIMITS.suspectSilenceMs);
  }

  forgive(): void {
    for (const { responses } of this.meters.values()) for (const meter of responses) meter.forgive();
  }

  sample(stepMs: number, samples: readonly ShardSample[]): Pick<Report, 'shards' | 'promptShards'> {
    const before = this.meters;
    const shards = new Map<string, Grade>();
    const promptShards: string[] = [];
    this.meters = new Map();
    for (const { name, overdue, isPrompt } of samples) {
      const meters = before.get(name) ?? { responses: [], promptMs: 0 };
      this.meters.set(name, meters);
      for (const [worker, isOverdue] of overdue.entries()) {
        const meter = (meters.responses[worker] ??= new ResponseMeter(this.timeoutMs));
        meter.sample(stepMs, isOverdue);
        if (meter.grade !== 'good') shards.set(name, worse(meter.grade, shards.get(name) ?? 'good'));
      }
      meters.promptMs = isPrompt && !overdue.includes(true) ? meters.promptMs + stepMs : 0;
      if (meters.promptMs >= this.promptAfterMs) promptShards.push(name);
    }
    return { shards, promptShards };
  }
}
