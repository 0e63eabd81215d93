/**
 * Timers that survive fake timers. Test frameworks replace the global timer functions,
 * and drop what was scheduled with the fakes when they restore the real ones. The client
 * would wait for those timers forever. So each timer starts with the functions that were
 * there when this file was loaded and with the current ones, and again whenever they are
 * replaced. Whichever fires first runs the task.
 */

export interface Timer {
  cancel(): void;
  /** Stops the timer from keeping the process alive. */
  unref?(): void;
}

/** A special delay: run after the current code and all microtasks that it causes. */
export const TURN_END = -1;

type TimerFunctions = Pick<typeof globalThis, 'setTimeout' | 'clearTimeout' | 'setImmediate'>;

function currentFunctions(): TimerFunctions {
  // Browsers have no setImmediate.
  return { setTimeout, clearTimeout, setImmediate: globalThis.setImmediate };
}

function areCurrent(functions: TimerFunctions): boolean {
  return functions.setTimeout === setTimeout && functions.setImmediate === globalThis.setImmediate;
}

const LOADED = currentFunctions();

export class Timers {
  /** For each pending timer, the function that starts it. */
  readonly #pending = new Set<(functions: TimerFunctions) => void>();
  #functions = LOADED;

  /** Restarts the pending timers if the global timer functions were replaced. */
  recover(): void {
    if (areCurrent(this.#functions)) return;
    this.#functions = currentFunctions();
    if (!areCurrent(LOADED)) for (const start of this.#pending) start(this.#functions);
  }

  start(delayMs: number, run: () => void): Timer {
    this.recover();
    const timers: Timer[] = [];
    const cancel = (): boolean => {
      for (const timer of timers) timer.cancel();
      return this.#pending.delete(start);
    };
    const start = (functions: TimerFunctions): void => {
      timers.push(schedule(functions, delayMs, () => cancel() && run()));
    };
    this.#pending.add(start);
    start(LOADED);
    if (!areCurrent(LOADED)) start(this.#functions);
    return { cancel, unref: () => timers.forEach((timer) => timer.unref?.()) };
  }
}

function schedule(
  { setTimeout, clearTimeout, setImmediate }: TimerFunctions,
  delayMs: number,
  run: () => void,
): Timer {
  // Jest's jsdom environment has only timers.
  if (delayMs === TURN_END && (setImmediate || globalThis.MessageChannel) !== undefined) {
    (setImmediate ?? afterMessage)(run);
    return { cancel() {} };
  }
  const timer = setTimeout(run, Math.max(0, delayMs));
  return { cancel: () => clearTimeout(timer), unref: () => timer.unref?.() };
}

/** A browser delays timers by up to 4 ms, but not messages. So this uses a message. */
function afterMessage(run: () => void): void {
  const { port1, port2 } = new MessageChannel() as unknown as {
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
