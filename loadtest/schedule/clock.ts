/**
 * Generates arrivals in an open model: on schedule, regardless of the server's responses. An arrival that
 * finds no free client waits for one, and its latency counts from the time at which it was due.
 *
 * With `inFlight`, it is a closed loop instead: each turn starts as many cycles as have ended, and at most as many
 * as the rate allows if `isRateCapped`.
 */
import type { Recorder } from '../results/recorder.ts';
import { Arrivals, type Stretch } from './rate.ts';
import { opsOfArrival, type LoadSettings } from '../settings.ts';

export interface ClockHandlers {
  /** Whether a client is free for the next arrival. */
  hasFree(): boolean;
  /** The number of arrivals whose cycle has not ended. */
  busy(): number;
  arrive(dueAt: number): void;
  /** Called about once per millisecond, after the arrivals, to send other due ops and flush. */
  turn(now: number): void;
}

/** Lets the processes of a run wait for each other after their setup. */
export interface EngineHooks {
  /** Resolves to the start time, on the `performance.now` clock. */
  ready(): Promise<number>;
}

export class Clock {
  private readonly settings: LoadSettings;
  private readonly recorder: Recorder;
  /** The number of ops that one arrival starts: a whole frame in the fast engine. */
  private readonly opsAtOnce: number;
  private endAt = Infinity;

  constructor(settings: LoadSettings, recorder: Recorder, opsAtOnce: number) {
    this.settings = settings;
    this.recorder = recorder;
    this.opsAtOnce = opsAtOnce;
  }

  /** Ends the measured time now. */
  stop(): void {
    const now = performance.now();
    this.recorder.stop(now);
    this.endAt = Math.min(this.endAt, now);
  }

  /** Resolves when the last arrival is due. */
  run(startAt: number, handlers: ClockHandlers): Promise<void> {
    const { stretches, seconds, warmupSeconds, workload, process, processes, isSpinning } = this.settings;
    const { inFlight } = this.settings;
    const first = stretches[0].from;
    const warmup: Stretch = { seconds: warmupSeconds, from: first, to: first };
    const all = warmupSeconds > 0 ? [warmup, ...stretches] : stretches;
    const opsEach = this.opsAtOnce * opsOfArrival(workload);
    const arrivals = new Arrivals(all, opsEach, startAt, process / processes);
    const measuredAt = startAt + warmupSeconds * 1000;
    this.recorder.start(startAt, measuredAt, measuredAt + seconds * 1000);
    if (this.endAt !== Infinity) this.recorder.stop(performance.now());
    this.endAt = Math.min(this.endAt, measuredAt + seconds * 1000);
    return new Promise((resolve) => {
      // An arrival that was due while all clients were busy does not count as driver lag.
      let starvedAt = -Infinity;
      const arriveOnSchedule = (now: number): void => {
        for (
          ;
          arrivals.nextAt <= now && arrivals.nextAt < this.endAt && handlers.hasFree();
          arrivals.shift()
        ) {
          const dueAt = arrivals.nextAt;
          if (dueAt > starvedAt) this.recorder.lagged(dueAt, now);
          handlers.arrive(dueAt);
        }
        if (!handlers.hasFree()) starvedAt = now;
      };
      const tick = (): void => {
        const now = performance.now();
        this.recorder.turn(now);
        if (inFlight === undefined) arriveOnSchedule(now);
        else if (now >= startAt && now < this.endAt) this.refill(inFlight, now, arrivals, handlers);
        handlers.turn(now);
        if (now >= this.endAt) resolve(inFlight === undefined ? this.unsent(arrivals) : undefined);
        else if (isSpinning) setImmediate(tick);
        else setTimeout(tick, 1);
      };
      tick();
    });
  }

  private refill(inFlight: number, now: number, arrivals: Arrivals, handlers: ClockHandlers): void {
    const room = Math.ceil(inFlight / this.opsAtOnce) - handlers.busy();
    for (let i = 0; i < room && handlers.hasFree(); i++) {
      if (this.settings.isRateCapped) {
        if (arrivals.nextAt > now) return;
        arrivals.shift();
      }
      handlers.arrive(now);
    }
  }

  /** Counts the arrivals that never found a free client as unsent. */
  private unsent(arrivals: Arrivals): void {
    for (; arrivals.nextAt < this.endAt; arrivals.shift()) {
      this.recorder.unsent(arrivals.nextAt, this.opsAtOnce);
    }
  }
}
