/**
 * Keeps the past activity of this process, so that the console has charts and rates as soon as it opens. A
 * timer reads the counters that the workers maintain anyway, so requests do no extra work.
 */
import type { Clock } from '../clock.ts';
import { LIMITS } from '../limits.ts';
import type { Activity } from './activity-fields.ts';
import { Field, type Sample, SampleLog, sampleOf } from './samples.ts';

/** The windows over which deploy/prometheus/alerts.yml computes rates. */
export const ALERT_WINDOWS_MS = [300_000, 900_000];

interface Reading extends Partial<Activity> {
  readonly atMs: number;
}

interface Report extends Activity {
  readonly atMs: number;
  readonly earlier: Readonly<Record<number, Reading>>;
  readonly samples?: readonly Sample[];
}

export class ActivityRecorder {
  private readonly clock: Pick<Clock, 'now'>;
  private readonly read: () => Activity;
  private readonly samples = new SampleLog();
  /** Complete readings, oldest first, that cover the longest alert window. */
  private readonly readings: Reading[];

  /** Must be created while all counters are 0. Does not call `read` yet. */
  constructor(clock: Pick<Clock, 'now'>, read: () => Activity) {
    this.clock = clock;
    this.read = read;
    const atMs = clock.now();
    this.readings = [{ atMs }];
    this.samples.add(sampleOf(atMs, {}));
  }

  /** Records for as long as the process runs. */
  start(): void {
    setInterval(() => this.record(), LIMITS.activityStepMs).unref();
  }

  record(): void {
    const { readings } = this;
    const atMs = this.clock.now();
    const activity = this.read();
    this.samples.add(sampleOf(atMs, activity));
    readings.push({ atMs, ...activity });
    while (atMs - readings[1].atMs >= Math.max(...ALERT_WINDOWS_MS)) readings.shift();
  }

  /**
   * Returns the current counters. `earlier` has the counters at the start of each alert window, by the
   * window's length in ms. A window that began before the process did has only `atMs`.
   *
   * @param historyMs if positive, `samples` has the samples of this many past ms
   */
  report(historyMs = 0): Report {
    const atMs = this.clock.now();
    const startOf = (windowMs: number): Reading =>
      this.readings.findLast((reading) => atMs - reading.atMs >= windowMs) ?? this.readings[0];
    return {
      atMs,
      ...this.read(),
      earlier: Object.fromEntries(ALERT_WINDOWS_MS.map((windowMs) => [windowMs, startOf(windowMs)])),
      ...(historyMs > 0 && {
        samples: this.samples.all.filter((sample) => atMs - sample[Field.atMs] <= historyMs),
      }),
    };
  }
}
