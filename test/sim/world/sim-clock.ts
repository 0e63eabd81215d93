/**
 * The clock of a process. It maps true time to local time piecewise linearly: its rate is slightly off, it
 * can stop, and its wall clock can jump. The timers of the process follow this clock, not true time.
 *
 * It never runs backwards. It jumps forward only in `jump`, which the monotonic
 * clock of a healthy machine never does. After such a jump TTLs end early by design,
 * so a workload that uses it must not expect owners to keep them.
 */
import type { Clock, Timer } from '../../../src/platform/clock.ts';
import type { Random } from '../../../harness/random.ts';
import type { Domain, Scheduler, SimEvent } from './scheduler.ts';

interface SimTimer extends Timer {
  readonly due: number;
  readonly run: () => void;
  readonly domain: Domain;
  event: SimEvent | undefined;
}

const WALL_ORIGIN_MS = 1_760_000_000_000;
/** The longest delay of a timer, in ms, because of a busy event loop and rounding in the kernel. */
const LATE_MS = 2;

export class SimClock {
  private readonly scheduler: Scheduler;
  private readonly random: Random;
  private rate: number;
  private running: number;
  private trueAt: number;
  private localAt: number;
  private wallOffset = 0;
  private readonly timers = new Set<SimTimer>();

  /** `rate`: ms of this clock per ms of true time, near 1. */
  constructor(scheduler: Scheduler, random: Random, rate: number) {
    this.scheduler = scheduler;
    this.random = random;
    this.rate = rate;
    this.running = rate;
    this.trueAt = scheduler.now;
    this.localAt = random.between(0, 1e7);
  }

  now(): number {
    return this.localAt + (this.scheduler.now - this.trueAt) * this.running;
  }

  /** The true time at which this clock will show `local` if its rate does not change. */
  trueTimeOf(local: number): number {
    if (this.running === 0) return Infinity;
    return this.trueAt + (local - this.localAt) / this.running;
  }

  wallMs(): number {
    return WALL_ORIGIN_MS + this.scheduler.now + this.wallOffset;
  }

  jumpWall(ms: number): void {
    this.wallOffset += ms;
  }

  stop(): void {
    this.turn(0, 0);
  }

  go(): void {
    this.turn(this.rate, 0);
  }

  jump(ms: number): void {
    this.turn(this.running, ms);
  }

  /** The clock for threads of `domain`: timers run in that domain. */
  for(domain: Domain): Clock {
    return {
      now: () => this.now(),
      wallMs: () => this.wallMs(),
      after: (delayMs, run) => this.after(domain, delayMs, run),
    };
  }

  private after(domain: Domain, delayMs: number, run: () => void): Timer {
    const timer: SimTimer = {
      due: this.now() + Math.max(0, delayMs),
      run,
      domain,
      event: undefined,
      cancel: () => {
        if (timer.event !== undefined) timer.event.cancelled = true;
        this.timers.delete(timer);
      },
    };
    this.timers.add(timer);
    this.arm(timer);
    return timer;
  }

  private arm(timer: SimTimer): void {
    if (timer.event !== undefined) timer.event.cancelled = true;
    timer.event = undefined;
    const at = this.trueTimeOf(timer.due);
    if (at === Infinity) return;
    const wait = at - this.scheduler.now + this.random.next() * LATE_MS;
    const label = `${timer.domain.name} timer`;
    timer.event = this.scheduler.after(wait, label, () => this.fire(timer), timer.domain, 'timer');
  }

  private fire(timer: SimTimer): void {
    // Timers of paused threads fire late, never early. The tolerance allows for rounding of floats.
    if (this.now() < timer.due - 1e-6) return this.arm(timer);
    this.timers.delete(timer);
    timer.run();
  }

  private turn(rate: number, jumpMs: number): void {
    this.localAt = this.now() + jumpMs;
    this.trueAt = this.scheduler.now;
    this.running = rate;
    for (const timer of this.timers) this.arm(timer);
  }
}
