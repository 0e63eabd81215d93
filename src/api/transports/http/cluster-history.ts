/**
 * Combines the activity samples of all processes into the body of `/v1/activity/history`.
 *
 * Each process records its own samples. This process fetches them only when a client asks, and keeps a copy.
 * So later queries transfer only new samples, and a process that dies while someone watches stays in the
 * charts.
 *
 * Samples carry the monotonic time of their process, so the wall clocks of the processes may disagree.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { Activity } from '../../../platform/metrics/activity-fields.ts';
import { DURATION_BOUNDS_MS } from '../../../platform/metrics/counters.ts';
import {
  BUCKETS,
  Field,
  type Sample,
  SAMPLE_LENGTH,
  SampleLog,
  sampleOf,
} from '../../../platform/metrics/samples.ts';
import type { ActivityHistory, HistoryStep } from '../../../protocol/responses.ts';

/** A process's response to an activity query. */
export interface ActivityReport extends Partial<Activity> {
  readonly process: string;
  readonly atMs: number;
  readonly samples?: readonly Sample[];
}

/** One moment on both clocks of this process. */
export interface Moment {
  readonly now: number;
  readonly wallMs: number;
}

interface Known {
  readonly log: SampleLog;
  /** The counters in the last response. */
  readonly latest: Sample;
  /** When the last response was requested, on this process's clock. */
  readonly askedAt: number;
}

/** The sum of all processes between two times. Counters hold increases, and gauges the values at the end. */
interface Step {
  readonly end: number;
  readonly sums: Float64Array;
  /** The earliest and the latest time in the step for which any process has data. */
  from: number;
  to: number;
}

export class ClusterHistory {
  private readonly known = new Map<string, Known>();

  /** Returns how many past ms of the process's samples are not known here. */
  unknownMs(process: string, now: number): number {
    const askedAt = this.known.get(process)?.askedAt ?? -Infinity;
    return now - askedAt + LIMITS.activityStepMs;
  }

  /** @param living the ids of the cluster's current processes */
  update(reports: readonly ActivityReport[], askedAt: number, living: ReadonlySet<string>): void {
    for (const report of reports) {
      const before = this.known.get(report.process);
      // Concurrent queries can complete out of order.
      if (before !== undefined && before.askedAt > askedAt) continue;
      const log = before?.log ?? new SampleLog();
      const latest = sampleOf(report.atMs, report);
      for (const sample of report.samples ?? []) log.add(sample);
      this.known.set(report.process, { log, latest, askedAt });
    }
    const departed = [...this.known].filter(([process]) => !living.has(process));
    departed.sort(([, a], [, b]) => b.askedAt - a.askedAt);
    for (const [i, [process, known]] of departed.entries()) {
      const isExpired = askedAt - known.askedAt > LIMITS.activityHistoryMs;
      if (isExpired || i >= LIMITS.activityDepartedMax) this.known.delete(process);
    }
  }

  /** Returns the last `rangeMs` before `at`, in steps. Steps for which no process has data are left out. */
  report(rangeMs: number, at: Moment): Omit<ActivityHistory, 'missing'> {
    const stepMs = rangeMs <= LIMITS.activityFineMs ? LIMITS.activityStepMs : LIMITS.activityCoarseStepMs;
    const steps = stepEnds(rangeMs, stepMs, at).map((end): Step => ({
      end,
      sums: new Float64Array(SAMPLE_LENGTH),
      from: Infinity,
      to: -Infinity,
    }));
    for (const known of this.known.values()) addProcess(steps, stepMs, known);
    return {
      from: at.wallMs - rangeMs,
      to: at.wallMs,
      stepMs,
      boundsMs: DURATION_BOUNDS_MS,
      steps: steps.filter(({ from, to }) => to > from).map((step) => bodyOf(step, at)),
    };
  }
}

/**
 * Steps end at multiples of `stepMs` on the wall clock, so that they don't change between queries. The last
 * step ends now instead, and overlaps the step before it.
 */
function stepEnds(rangeMs: number, stepMs: number, { now, wallMs }: Moment): number[] {
  const ends = [now];
  for (let ageMs = wallMs % stepMs || stepMs; ageMs < rangeMs; ageMs += stepMs) ends.push(now - ageMs);
  return ends.reverse();
}

function addProcess(steps: readonly Step[], stepMs: number, { log, latest, askedAt }: Known): void {
  const samples = [...log.all.filter((sample) => sample[Field.atMs] < latest[Field.atMs]), latest];
  if (samples.length < 2) return;
  const offsetMs = askedAt - latest[Field.atMs];
  const [starts, ends] = [new Interpolator(samples), new Interpolator(samples)];
  for (const step of steps) {
    const from = Math.max(step.end - stepMs, samples[0][Field.atMs] + offsetMs);
    const to = Math.min(step.end, askedAt);
    if (to <= from) continue;
    step.from = Math.min(step.from, from);
    step.to = Math.max(step.to, to);
    starts.seek(from - offsetMs);
    ends.seek(to - offsetMs);
    // After a process has died, its successor reports the same claims.
    if (to === step.end) for (const i of [Field.held, Field.waiters]) step.sums[i] += ends.read(i);
    // Removing a shard lowers the commit counters.
    for (let i: number = Field.requests; i < SAMPLE_LENGTH; i++)
      step.sums[i] += Math.max(0, ends.read(i) - starts.read(i));
  }
}

/** Reads values between samples, by linear interpolation. Needs at least two samples. */
class Interpolator {
  private readonly samples: readonly Sample[];
  private next = 1;
  private share = 0;

  constructor(samples: readonly Sample[]) {
    this.samples = samples;
  }

  /** `atMs` must not decrease from call to call. */
  seek(atMs: number): void {
    const { samples } = this;
    while (this.next < samples.length - 1 && samples[this.next][Field.atMs] < atMs) this.next++;
    const from = samples[this.next - 1][Field.atMs];
    this.share = (atMs - from) / (samples[this.next][Field.atMs] - from);
  }

  read(field: number): number {
    const before = this.samples[this.next - 1][field];
    return before + (this.samples[this.next][field] - before) * this.share;
  }
}

function bodyOf({ end, sums, from, to }: Step, { now, wallMs }: Moment): HistoryStep {
  const perSecond = (count: number): number => Math.round((count * 1e6) / (to - from)) / 1_000;
  const histogram = (field: number): number[] => {
    const rates = Array.from(sums.subarray(field, field + BUCKETS), perSecond);
    return rates.slice(0, rates.findLastIndex((rate) => rate > 0) + 1);
  };
  return {
    time: Math.round(wallMs - (now - end)),
    requests: perSecond(sums[Field.requests]),
    faults: perSecond(sums[Field.faults]),
    rejected: perSecond(sums[Field.rejected]),
    held: Math.round(sums[Field.held]),
    waiters: Math.round(sums[Field.waiters]),
    latencies: histogram(Field.latencies),
    commits: histogram(Field.commits),
  };
}
