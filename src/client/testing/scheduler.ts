/**
 * The one clock and event queue of a fake service and its clients, made to work under fake timers.
 *
 * - Work without a delay needs no timer, so calls complete while fake time is paused.
 * - That work also runs at the end of each timer callback. So locks are renewed during a synchronous
 *   `advanceTimersByTime`, which runs no microtasks.
 * - Time follows `Date`, which all fake timers replace, and never goes back.
 */
import { Queue } from '../collections/heap.ts';
import { ATTEMPT_TURNS } from '../limits.ts';
import { onRealClock, type Timer } from '../timers.ts';

interface Task {
  readonly run: () => void;
}

/** The one timer of the runtime, with the functions that started it and can stop it. */
interface Alarm {
  readonly dueAt: number;
  readonly start: typeof setTimeout;
  readonly stop: typeof clearTimeout;
  readonly timer: ReturnType<typeof setTimeout>;
}

export class Scheduler {
  readonly #mayKeepProcess: () => boolean;
  readonly #ready = new Queue<Task>();
  /** By the times when they are due. */
  readonly #tasks = new Queue<Task>();
  readonly #keepingProcess = new Set<Task>();
  #now = 0;
  #date = Date;
  #wall = Date.now();
  #alarm: Alarm | undefined;
  #isFlushQueued = false;
  /** Resolves when the last task of `inTurn` has run. */
  #lastTurn = Promise.resolve();

  /** Tasks keep the process alive only while `mayKeepProcess` returns true. */
  constructor(mayKeepProcess: () => boolean) {
    this.#mayKeepProcess = mayKeepProcess;
  }

  now(): number {
    const wall = Date.now();
    // When fake timers are installed or removed, `Date` jumps although no time has passed.
    if (Date === this.#date) this.#now += Math.max(0, wall - this.#wall);
    else this.#flushSoon();
    this.#date = Date;
    this.#wall = wall;
    return this.#now;
  }

  soon(run: () => void): void {
    this.#ready.set({ run });
    this.#flushSoon();
  }

  after(delayMs: number, run: () => void): Required<Timer> {
    const task = { run };
    this.#tasks.set(task, this.now() + Math.max(0, delayMs));
    this.#keepingProcess.add(task);
    this.#flushSoon();
    return {
      cancel: () => {
        this.#tasks.delete(task);
        this.#keepingProcess.delete(task);
        this.#flushSoon();
      },
      unref: () => void this.#keepingProcess.delete(task),
    };
  }

  /** Like `after`, but real time counts too, so that a test that never advances its clock does not hang. */
  afterEitherClock(delayMs: number, run: () => void): Timer {
    const cancel = (): void => {
      task.cancel();
      timer.cancel();
    };
    const ring = (): void => {
      cancel();
      run();
    };
    const [task, timer] = [this.after(delayMs, ring), onRealClock(delayMs, ring)];
    return { cancel };
  }

  /** Runs such tasks one after the other without a timer, and leaves each of them time for a few requests. */
  inTurn(run: () => void): Timer {
    let isCancelled = false;
    this.#lastTurn = this.#lastTurn.then(async () => {
      for (let turn = 0; turn < ATTEMPT_TURNS; turn++) await Promise.resolve();
      if (!isCancelled) run();
    });
    return { cancel: () => (isCancelled = true) };
  }

  /** Runs everything that is due, including the work that it causes. */
  flush(): void {
    const tasks = this.#tasks;
    for (;;) {
      // Tasks come first, so that a request does not find a claim whose time is over.
      const task = (tasks.firstKey <= this.now() ? tasks : this.#ready).shift();
      if (!task) return this.#setAlarm();
      this.#keepingProcess.delete(task);
      task.run();
    }
  }

  #flushSoon(): void {
    if (this.#isFlushQueued) return;
    this.#isFlushQueued = true;
    // Jest also replaces `queueMicrotask` and `process.nextTick`, but promises stay real.
    void Promise.resolve().then(() => {
      this.#isFlushQueued = false;
      this.flush();
    });
  }

  #setAlarm(): void {
    const dueAt = this.#tasks.firstKey;
    if (this.#alarm && (this.#alarm.dueAt !== dueAt || this.#alarm.start !== setTimeout)) {
      const { stop, timer } = this.#alarm;
      stop(timer);
      this.#alarm = undefined;
    }
    if (dueAt === Infinity) return;
    const { timer } = (this.#alarm ??= {
      dueAt,
      start: setTimeout,
      stop: clearTimeout,
      timer: setTimeout(() => this.#ring(dueAt), Math.ceil(dueAt - this.now())),
    });
    if (this.#keepingProcess.size > 0 && this.#mayKeepProcess()) timer.ref?.();
    else timer.unref?.();
  }

  #ring(dueAt: number): void {
    this.#alarm = undefined;
    // A test may have replaced only the timers, or only `Date`.
    this.#now = Math.max(this.now(), dueAt);
    this.flush();
  }
}
