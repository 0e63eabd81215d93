/**
 * A loss signal that reads the clock. After a blocked event loop the holder's code runs before any timer, and
 * it may have been given only the signal.
 */

/** The signal calls `lossOf` before it reports its state, and aborts with the result if there is one. */
export function lossSignal(lossOf: () => unknown): AbortSignal {
  const aborter = new AbortController();
  const { signal } = aborter;
  const native: object = Object.getPrototypeOf(signal);
  let isLost = false;
  for (const key of ['aborted', 'reason', 'throwIfAborted']) {
    const get = (): unknown => {
      const loss = isLost || lossOf();
      if (loss && !isLost) {
        // Set first, because some runtimes read these properties while they abort a signal.
        isLost = true;
        aborter.abort(loss);
      }
      return Reflect.get(native, key, signal);
    };
    Object.defineProperty(signal, key, { get });
  }
  return signal;
}

/** Aborts a loss signal if its lock is lost. */
export function refresh(signal: AbortSignal): AbortSignal {
  // A minifier may remove a plain read.
  Reflect.get(signal, 'aborted');
  return signal;
}
