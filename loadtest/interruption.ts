/** Turns signals into an orderly stop. */
import { constants } from 'node:os';
import { say } from './report/terminal.ts';

/** One Ctrl-C arrives twice within this time: from the terminal, and forwarded by npm. */
const SAME_CTRL_C_MS = 500;

/**
 * Returns an AbortSignal that the first OS signal aborts, with that signal's name as the reason. A second
 * signal exits immediately.
 */
export function interruption(): AbortSignal {
  const controller = new AbortController();
  let firstAt = 0;
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      if (!controller.signal.aborted) {
        firstAt = performance.now();
        say(`${signal}: stopping`);
        controller.abort(signal);
      } else if (performance.now() - firstAt > SAME_CTRL_C_MS) {
        process.exit(exitCodeOf(controller.signal));
      }
    });
  }
  return controller.signal;
}

/** Returns the exit code that shells report for a program killed by the signal. */
export function exitCodeOf(interrupted: AbortSignal): number {
  return 128 + constants.signals[interrupted.reason as NodeJS.Signals];
}
