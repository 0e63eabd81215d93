/** A time limit for calls into libraries that may never return. */

/**
 * Rejects with `message` if `work` has not settled within `ms`, or with the reason of `stop` if that is
 * aborted. In both cases the signal passed to `work` is aborted.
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
