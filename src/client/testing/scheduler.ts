/**
 * The one clock and event queue of a fake service and its clients, made to work under fake timers.
 *
 * - Work without a delay needs no timer, so calls complete while fake time is paused.
 * - That work also runs at the end of each timer callback. So locks are renewed during a synchronous
 *   `advanceTimersByTime`, which runs no microtasks.
 * - Time follows `Date`, which all fake timers replace, and never goes back.
 */
import { onRealClock, type Timer } from '../timers.ts';

interface Task {
  readonly dueAt: number;
  readonly run: () => void;
  keepsProcess: boolean;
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
  readonly #ready: (() => void)[] = [];
  /** Sorted by `dueAt`, then by age. */
  readonly #tasks: Task[] = [];
  #now = 0;
  #date = Date;
  #wall = Date.now();
  #alarm: Alarm | undefined;
  #isFlushQueued = false;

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
    this.#ready.push(run);
    this.#flushSoon();
  }

  after(delayMs: number, run: () => void): Required<Timer> {
    const tasks = this.#tasks;
    const task = { dueAt: this.now() + Math.max(0, delayMs), run, keepsProcess: true };
    tasks.splice(tasks.findLastIndex(({ dueAt }) => dueAt <= task.dueAt) + 1, 0, task);
    this.#flushSoon();
    return {
      cancel: () => {
        if (tasks.includes(task)) tasks.splice(tasks.indexOf(task), 1);
        this.#flushSoon();
      },
      unref: () => void (task.keepsProcess = false),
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

  /** Runs everything that is due, including the work that it causes. */
  flush(): void {
    const tasks = this.#tasks;
    for (;;) {
      // Tasks come first, so that a request does not find a claim whose time is over.
      const isDue = tasks.length > 0 && tasks[0].dueAt <= this.now();
      const run = isDue ? tasks.shift()!.run : this.#ready.shift();
      if (!run) return this.#setAlarm();
      run();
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
    const dueAt = this.#tasks[0]?.dueAt;
    if (this.#alarm && (this.#alarm.dueAt !== dueAt || this.#alarm.start !== setTimeout)) {
      const { stop, timer } = this.#alarm;
      stop(timer);
      this.#alarm = undefined;
    }
    if (dueAt === undefined) return;
    const { timer } = (this.#alarm ??= {
      dueAt,
      start: setTimeout,
      stop: clearTimeout,
      timer: setTimeout(() => this.#ring(dueAt), Math.ceil(dueAt - this.now())),
    });
    if (this.#tasks.some((task) => task.keepsProcess) && this.#mayKeepProcess()) timer.ref?.();
    else timer.unref?.();
  }

  #ring(dueAt: number): void {
    this.#alarm = undefined;
    // A test may have replaced only the timers, or only `Date`.
    this.#now = Math.max(this.now(), dueAt);
    this.flush();
  }
}
