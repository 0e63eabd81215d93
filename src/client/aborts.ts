/**
 * Lets any number of calls share an `AbortSignal` through one listener. A signal searches all its listeners
 * whenever one is added or removed, and Node warns of more than ten.
 */

export interface Abortable {
  aborted(): void;
}

class AbortListener extends Set<Abortable> {
  handleEvent(): void {
    for (const call of this) call.aborted();
  }
}

const listeners = new WeakMap<AbortSignal, AbortListener>();

export function onAbort(signal: AbortSignal | undefined, call: Abortable): void {
  if (!signal) return;
  const listener = listeners.get(signal) ?? new AbortListener();
  if (listener.add(call).size > 1) return;
  listeners.set(signal, listener);
  signal.addEventListener('abort', listener);
}

export function offAbort(signal: AbortSignal | undefined, call: Abortable): void {
  const listener = signal && listeners.get(signal);
  if (listener?.delete(call) && listener.size === 0) signal!.removeEventListener('abort', listener);
}
