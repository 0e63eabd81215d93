/** A clock that jumps from one timer to the next, in order. */
import type { Clock, Timer } from '../../../src/platform/clock.ts';

interface Due {
  readonly at: number;
  /** Timers with the same time run in the order in which they were set. */
  readonly order: number;
  run: (() => void) | undefined;
}

const isBefore = (a: Due, b: Due): boolean => a.at < b.at || (a.at === b.at && a.order < b.order);

export class SteppedClock implements Clock {
  readonly wallMs: () => number;
  private time: number;
  private order = 0;
  /** A binary heap: no element is due before its parent, which is at (i − 1) / 2. */
  private readonly due: Due[] = [];

  constructor(time = 1_000, wallMs?: () => number) {
    this.wallMs = wallMs ?? this.now;
    this.time = time;
  }

  now = (): number => this.time;

  after(delayMs: number, run: () => void): Timer {
    const timer: Due = { at: this.time + Math.max(0, delayMs), order: this.order++, run };
    const { due } = this;
    let i = due.push(timer) - 1;
    for (let parent = (i - 1) >> 1; i > 0 && isBefore(timer, due[parent]); parent = (i - 1) >> 1) {
      due[i] = due[parent];
      i = parent;
    }
    due[i] = timer;
    return { cancel: () => (timer.run = undefined) };
  }

  /** Lets time pass without running any timer. Those that become due run late. */
  stall(ms: number): void {
    this.time += ms;
  }

  /** Runs all timers that are due within `ms`. */
  advance(ms: number): void {
    const until = this.time + ms;
    while (this.due.length > 0 && this.due[0].at <= until) {
      const { at, run } = this.takeFirst();
      this.time = Math.max(this.time, at);
      run?.();
    }
    this.time = until;
  }

  /** Like `advance`, but completes all promise reactions before each step in time. */
  async run(ms: number): Promise<void> {
    const end = this.time + ms;
    await Promise.resolve();
    for (;;) {
      // A tick that a microtask schedules runs after all microtasks.
      await new Promise((resolve) => process.nextTick(resolve));
      if (this.due.length === 0 || this.due[0].at > end) break;
      this.time = Math.max(this.time, this.due[0].at);
      this.advance(0);
    }
    this.time = end;
  }

  private takeFirst(): Due {
    const { due } = this;
    const first = due[0];
    const last = due.pop()!;
    if (due.length === 0) return first;
    let i = 0;
    for (;;) {
      let child = 2 * i + 1;
      if (child + 1 < due.length && isBefore(due[child + 1], due[child])) child++;
      if (child >= due.length || !isBefore(due[child], last)) break;
      due[i] = due[child];
      i = child;
    }
    due[i] = last;
    return first;
  }
}
