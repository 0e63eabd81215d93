/** Time limits for work that may never end. */
import { type Clock, systemClock } from './clock.ts';

/**
 * Settles like `work`, or after `ms` with what `late` returns or throws. The work itself goes on, and no timer is
 * left behind.
 */
export function within<Result, Late = undefined>(
  ms: number,
  work: Promise<Result>,
  late?: () => Late | Promise<Late>,
  clock: Clock = systemClock,
): Promise<Result | Late> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(
      ms,
      () => void new Promise<Late>((settle) => settle(late?.() as Late)).then(resolve, reject),
    );
    void work.then(resolve, reject).finally(() => timer.cancel());
  });
}

/**
 * For work that can be aborted. Rejects with `message` if `work` has not settled within `ms`, or with the reason of
 * `stop` if that is aborted. In both cases the signal passed to `work` is aborted.
 */
export async function withDeadline<Result>(
  ms: number,
  message: string,
  work: (signal: AbortSignal) => Promise<Result>,
  stop?: AbortSignal,
): Promise<Result> {
  stop?.throwIfAborted();
  const controller = new AbortController();
  const { signal } = controller;
  const aborted = new Promise<never>((_, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error));
  });
  const timer = setTimeout(() => controller.abort(new Error(message)), ms);
  const onStop = (): void => controller.abort(stop?.reason);
  stop?.addEventListener('abort', onStop);
  try {
    return await Promise.race([aborted, work(signal)]);
  } finally {
    clearTimeout(timer);
    stop?.removeEventListener('abort', onStop);
  }
}
