/**
 * Tells whether work has noticed that a signal aborted, and so may have returned early. It has if it read the
 * aborted signal, or if a listener ran. Where that can't be known, it is taken to have noticed, because a second
 * run is better than a skipped one.
 */
import { AbortListener, offAbort, onAbort } from './aborts.ts';
import { isNode } from './runtime.ts';

/** The signals whose reads are tracked, and whether each was read after its abort. */
const wasRead = new WeakMap<AbortSignal, boolean>();

/** Call the result when the work has ended. It returns whether the work may have noticed an abort. */
export function watchAbort(signal: AbortSignal): () => boolean {
  trackReads(signal);
  // An earlier listener with `once` is gone by the time that ours runs.
  let wasHeard = hasAudience(signal);
  const watcher = { aborted: () => (wasHeard ||= hasAudience(signal)) };
  onAbort(signal, watcher);
  return () => {
    offAbort(signal, watcher);
    return isAborted(signal) && (wasHeard || wasRead.get(signal)!);
  };
}

function trackReads(signal: AbortSignal): void {
  if (wasRead.has(signal)) return;
  const tracked = ['aborted', 'reason', 'throwIfAborted'].every((key) => {
    // A lock's signal has getters of its own.
    const own = Object.getOwnPropertyDescriptor(signal, key);
    const get = (): unknown => {
      const value = own ? own.get!.call(signal) : Reflect.get(Object.getPrototypeOf(signal), key, signal);
      if (isAborted(signal)) wasRead.set(signal, true);
      return value;
    };
    if (!(signal instanceof AbortSignal) || (own && !own.get)) return false;
    return Reflect.defineProperty(signal, key, { get, configurable: true });
  });
  wasRead.set(signal, !tracked);
}

/** Does not count as a read. */
function isAborted(signal: AbortSignal): boolean {
  return Reflect.get(signal instanceof AbortSignal ? AbortSignal.prototype : signal, 'aborted', signal);
}

/** Whether an abort reaches the program's listeners, or a signal from `AbortSignal.any`. Only Node shows that. */
function hasAudience(signal: AbortSignal): boolean {
  const events = isNode && globalThis.process.getBuiltinModule?.('node:events');
  if (!events || !AbortSignal.any || !(signal instanceof AbortSignal)) return true;
  const probe = new AbortController().signal;
  const plain = Reflect.ownKeys(probe);
  AbortSignal.any([probe]);
  const marksOfSource = Reflect.ownKeys(probe).filter((key) => !plain.includes(key));
  return (
    marksOfSource.length === 0 ||
    marksOfSource.some((key) => key in signal) ||
    events.getEventListeners(signal, 'abort').some((listener) => !(listener instanceof AbortListener))
  );
}
