/**
 * The rate as a function of time: a sequence of stretches, in each of which it changes linearly. An arrival
 * is due whenever the integral of the rate reaches the next whole number, so arrivals depend only on the
 * clock.
 */

export interface Stretch {
  readonly seconds: number;
  /** The rate at the start and at the end, in ops/s. */
  readonly from: number;
  readonly to: number;
}

export function secondsOf(stretches: readonly Stretch[]): number {
  return stretches.reduce((sum, { seconds }) => sum + seconds, 0);
}

export function scaled(stretches: readonly Stretch[], factor: number): Stretch[] {
  return stretches.map(({ seconds, from, to }) => ({ seconds, from: from * factor, to: to * factor }));
}

/** Ops that are due in the first `seconds`. */
export function opsUntil(stretches: readonly Stretch[], seconds: number): number {
  let ops = 0;
  let left = seconds;
  for (const stretch of stretches) {
    const part = Math.min(left, stretch.seconds);
    if (part <= 0) break;
    const slope = (stretch.to - stretch.from) / stretch.seconds;
    ops += stretch.from * part + (slope * part * part) / 2;
    left -= part;
  }
  return ops;
}

/** Iterates over the arrival times. */
export class Arrivals {
  private readonly stretches: readonly Stretch[];
  private readonly opsEach: number;
  private stretch = 0;
  /** When the current stretch began (ms), and how many arrivals were due before it. */
  private beganAt: number;
  private before = 0;
  private next: number;
  /** The time of the next arrival, in ms; Infinity after the last one. */
  nextAt = 0;

  /**
   * @param opsEach the number of ops per arrival
   * @param phase in [0, 1): offsets the arrivals so that they interleave with those of other processes
   */
  constructor(stretches: readonly Stretch[], opsEach: number, startMs: number, phase = 0) {
    this.stretches = stretches;
    this.opsEach = opsEach;
    this.beganAt = startMs;
    this.next = phase;
    this.nextAt = this.find();
  }

  shift(): void {
    this.next++;
    this.nextAt = this.find();
  }

  private find(): number {
    for (; this.stretch < this.stretches.length; this.stretch++) {
      const { seconds, from, to } = this.stretches[this.stretch];
      const count = ((from + to) * seconds) / 2 / this.opsEach;
      const wanted = this.next - this.before;
      if (wanted < count) return this.beganAt + 1000 * this.within(wanted * this.opsEach);
      this.beganAt += seconds * 1000;
      this.before += count;
    }
    return Infinity;
  }

  /** Returns how many seconds into the stretch `ops` ops are due. */
  private within(ops: number): number {
    const { seconds, from, to } = this.stretches[this.stretch];
    const slope = (to - from) / seconds;
    const root = Math.sqrt(Math.max(0, from * from + 2 * slope * ops));
    return ops === 0 ? 0 : (2 * ops) / (from + root);
  }
}
