/**
 * What happened in each second of a run. A second's latencies are those of the responses that arrived in it,
 * so it is complete when it ends and can be printed during the run. Each second takes about 1 KB.
 */
import type { Histogram } from 'hdr-histogram-js';
import { addUp, encode, millisecondsAt, newHistogram } from './latency.ts';

/** The approximate maximum length of a timeline. Longer runs merge several seconds into one entry. */
const SECONDS_KEPT = 3_600;
const DIGITS = 2;

export interface Second {
  /**
   * The end of this entry, counted from the start of the measured time. Entries are one second apart, except
   * in runs of over an hour and at the end of a run that was stopped.
   */
  readonly atSeconds: number;
  /** Ops sent in this second. */
  readonly sent: number;
  /** Expected responses received in this second. */
  readonly answered: number;
  /** How many of them were rejections. Absent in the results of earlier versions. */
  readonly rejected?: number;
  /** Ops that were not sent because of such a rejection. Likewise absent. */
  readonly skipped?: number;
  readonly errors: number;
  /**
   * Latencies of the responses received in this second, from the intended send time; 0 if there were none.
   */
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** The P95 of the driver's own delay in sending. Of several processes, the slowest counts. */
  readonly lagMs?: number;
  /** The share of the time in which the driver's event loop was busy, likewise. It is 0 with `--spin`. */
  readonly busy?: number;
  /** An HdrHistogram with two digits, compressed, in base64. It is used to merge seconds. */
  readonly histogram: string;
}

/** How many seconds each entry of the timeline covers. */
export function secondsEach(seconds: number): number {
  return Math.max(1, Math.ceil(seconds / SECONDS_KEPT));
}

/** Collects the figures of the current second. */
export class RunningSecond {
  private readonly histogram = newHistogram(DIGITS);
  sent = 0;
  rejected = 0;
  skipped = 0;
  errors = 0;
  private responses = 0;

  /** @param isApart counts the ops but excludes their latency */
  responded(us: number, ops: number, isApart = false): void {
    this.responses += ops;
    if (!isApart) this.histogram.recordValueWithCount(us, ops);
  }

  /** Returns the finished second and starts the next one. */
  end(atSeconds: number): Second {
    const counts = {
      sent: this.sent,
      answered: this.responses,
      rejected: this.rejected,
      skipped: this.skipped,
      errors: this.errors,
    };
    const second = secondOf(atSeconds, counts, this.histogram);
    this.histogram.reset();
    this.sent = 0;
    this.responses = 0;
    this.rejected = 0;
    this.skipped = 0;
    this.errors = 0;
    return second;
  }
}

/** Merges concurrent or consecutive seconds into one entry that ends at `atSeconds`. */
export function mergeSeconds(parts: readonly Second[], atSeconds: number): Second {
  const sum = (of: 'sent' | 'answered' | 'rejected' | 'skipped' | 'errors'): number =>
    parts.reduce((n, part) => n + (part[of] ?? 0), 0);
  const all = addUp(
    parts.map((part) => part.histogram),
    DIGITS,
  );
  const counts = {
    sent: sum('sent'),
    answered: sum('answered'),
    rejected: sum('rejected'),
    skipped: sum('skipped'),
    errors: sum('errors'),
  };
  const most = (of: 'lagMs' | 'busy'): number => Math.max(...parts.map((part) => part[of] ?? 0));
  return { ...secondOf(atSeconds, counts, all), lagMs: most('lagMs'), busy: most('busy') };
}

/** Merges the timelines of concurrent processes, second by second. */
export function mergeTimelines(timelines: readonly (readonly Second[])[]): Second[] {
  const bySecond = new Map<number, Second[]>();
  for (const second of timelines.flat()) {
    const number = numberOf(second);
    bySecond.set(number, [...(bySecond.get(number) ?? []), second]);
  }
  return [...bySecond.values()].map(mergeSideBySide).sort((a, b) => a.atSeconds - b.atSeconds);
}

/** The index of a second. Rounding is needed because stopped processes end at slightly different times. */
export function numberOf({ atSeconds }: Second): number {
  return Math.ceil(atSeconds - 1e-6);
}

export function mergeSideBySide(parts: readonly Second[]): Second {
  return parts.length === 1
    ? parts[0]
    : mergeSeconds(parts, Math.max(...parts.map((part) => part.atSeconds)));
}

function secondOf(
  atSeconds: number,
  counts: Pick<Second, 'sent' | 'answered' | 'rejected' | 'skipped' | 'errors'>,
  histogram: Histogram,
): Second {
  return {
    atSeconds,
    ...counts,
    p50Ms: millisecondsAt(histogram, 50),
    p95Ms: millisecondsAt(histogram, 95),
    p99Ms: millisecondsAt(histogram, 99),
    maxMs: histogram.maxValue / 1000,
    histogram: encode(histogram),
  };
}

/** The progress line that is printed during a run. */
export function progressLine(second: Second, open: number, errorsSoFar: number): string {
  const at = second.atSeconds;
  const ms = (value: number): string => value.toFixed(1);
  return (
    `${at.toFixed(0).padStart(4)} s  sent ${second.sent}  responses ${second.answered}  ` +
    `p50 ${ms(second.p50Ms)} p95 ${ms(second.p95Ms)} p99 ${ms(second.p99Ms)} max ${ms(second.maxMs)} ms  ` +
    `open ${open}  errors ${errorsSoFar}`
  );
}
