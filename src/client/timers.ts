/**
 * Timers that survive fake timers. Test frameworks replace the global timer functions,
 * and drop what was scheduled with the fakes when they restore the real ones. The client
 * would wait for those timers forever. So each timer starts with the real functions and with
 * the global ones, and again whenever those are replaced. Whichever fires first runs the task.
 */
import { isNode } from './runtime.ts';

export interface Timer {
  cancel(): void;
  /** Stops the timer from keeping the process alive. */
  unref?(): void;
}

/** A special delay: run after the current code and all microtasks that it causes. */
export const TURN_END = -1;

type TimerFunctions = Pick<typeof globalThis, 'setTimeout' | 'clearTimeout' | 'setImmediate'>;
type Schedule = (delayMs: number, run: () => void) => Timer;

/** Jest replaces only the global functions, perhaps before this file is loaded. It leaves Node's module alone. */
const LOADED = functionsOf((isNode && globalThis.process.getBuiltinModule?.('node:timers')) || globalThis);
/** Vitest and Sinon replace those of the module too, and mark their fakes with a `clock`. */
const ARE_LOADED_FAKE = 'clock' in LOADED.setTimeout;
/** The edge runtime of Next.js has a `setImmediate` and a `MessageChannel` that only throw. */
const HAS_ONLY_TIMERS = 'EdgeRuntime' in globalThis;

export class Timers {
  /** For each pending timer, the function that starts it. */
  readonly #pending = new Set<(schedule: Schedule) => void>();
  #functions = LOADED;
  readonly #onGlobalClock: Schedule = (delayMs, run) => scheduleWith(this.#functions, delayMs, run);

  /** Restarts the pending timers if the global timer functions were replaced. */
  recover(): void {
    if (areGlobal(this.#functions)) return;
    this.#functions = functionsOf(globalThis);
    if (!isGlobalClockReal()) for (const start of this.#pending) start(this.#onGlobalClock);
  }

  start(delayMs: number, run: () => void): Timer {
    this.recover();
    const timers: Timer[] = [];
    let keepsProcess = true;
    const cancel = (): boolean => {
      for (const timer of timers) timer.cancel();
      return this.#pending.delete(start);
    };
    const unref = (): void => {
      keepsProcess = false;
      for (const timer of timers) timer.unref?.();
    };
    const start = (schedule: Schedule): void => {
      timers.push(schedule(delayMs, () => cancel() && run()));
      if (!keepsProcess) unref();
    };
    this.#pending.add(start);
    start(onRealClock);
    if (!isGlobalClockReal()) {
      // jsdom ends its own timers with its page, so that a lock which a test leaves held does not keep Jest alive.
      if ('document' in globalThis) timers[0].unref?.();
      start(this.#onGlobalClock);
    }
    return { cancel, unref };
  }
}

function functionsOf({ setTimeout, clearTimeout, setImmediate }: TimerFunctions): TimerFunctions {
  return { setTimeout, clearTimeout, setImmediate };
}

function areGlobal(functions: TimerFunctions): boolean {
  // Browsers have no setImmediate.
  return functions.setTimeout === setTimeout && functions.setImmediate === globalThis.setImmediate;
}

function isGlobalClockReal(): boolean {
  return !ARE_LOADED_FAKE && areGlobal(LOADED);
}

/** Starts a timer that fires even if nobody advances a fake clock. */
export function onRealClock(delayMs: number, run: () => void): Timer {
  if (!ARE_LOADED_FAKE) return scheduleWith(LOADED, delayMs, run);
  const signal = AbortSignal.timeout(Math.max(0, Math.ceil(delayMs)));
  signal.addEventListener('abort', run);
  return { cancel: () => signal.removeEventListener('abort', run) };
}

function scheduleWith(
  { setTimeout, clearTimeout, setImmediate }: TimerFunctions,
  delayMs: number,
  run: () => void,
): Timer {
  // Jest's jsdom environment has neither function.
  if (delayMs === TURN_END && !HAS_ONLY_TIMERS && (setImmediate || globalThis.MessageChannel) !== undefined) {
    (setImmediate ?? afterMessage)(run);
    return { cancel() {} };
  }
  const timer = setTimeout(run, Math.max(0, delayMs));
  return { cancel: () => clearTimeout(timer), unref: () => timer?.unref?.() };
}

/** A browser delays timers by up to 4 ms, but not messages. So this uses a message. */
function afterMessage(run: () => void): void {
  const { port1, port2 } = new globalThis.MessageChannel() as unknown as {
    port1: { addEventListener(event: 'message', listener: () => void): void; start(): void; close(): void };
    port2: { postMessage(data: number): void };
  };
  port1.addEventListener('message', () => {
    port1.close();
    run();
  });
  port1.start();
  port2.postMessage(0);
}
