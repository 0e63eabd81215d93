/** Several locks that are held together. */
import type { Lock, ReleaseOptions } from './lock.ts';
import { lossSignal, refresh } from './loss-signal.ts';

/** An array of locks that can be used as one. `await using` releases all of them. */
export interface LockGroup extends ReadonlyArray<Lock>, AsyncDisposable {
  /** Aborts as soon as one of the locks is lost. */
  readonly signal: AbortSignal;
  /** The smallest value of all locks. */
  remainingMs(): number;
  /** Throws a `LockLostError` if one of the locks is not held any more. */
  assertHeld(): void;
  /** Releases all locks. Then rejects if one of them was lost before. */
  release(options?: ReleaseOptions): Promise<void>;
}

export function groupOf(locks: readonly Lock[]): LockGroup {
  const group = Object.assign([...locks], {
    remainingMs: () => locks.reduce((least, lock) => Math.min(least, lock.remainingMs()), Infinity),
    assertHeld: () => locks.forEach((lock) => lock.assertHeld()),
    release: (options?: ReleaseOptions) => allSettled(locks.map((lock) => lock.release(options))),
    [Symbol.asyncDispose]: () => disposeAll(locks),
  });
  let signal: AbortSignal | undefined;
  // Created on demand, because reading the signal of a lock makes `close` wait for its holder.
  const get = (): AbortSignal => refresh((signal ??= firstLossOf(locks)));
  return Object.defineProperty(group as Omit<LockGroup, 'signal'>, 'signal', {
    get,
    enumerable: true,
    configurable: true,
  }) as LockGroup;
}

function firstLossOf(locks: readonly Lock[]): AbortSignal {
  const signals = locks.map(({ signal }) => signal);
  const first = lossSignal(() => signals.find(({ aborted }) => aborted)?.reason);
  for (const signal of signals) signal.addEventListener('abort', () => refresh(first));
  return first;
}

/** Releases all locks, ignoring errors from locks that were already lost. */
export async function disposeAll(locks: readonly AsyncDisposable[]): Promise<void> {
  await Promise.all(locks.map((lock) => lock[Symbol.asyncDispose]()));
}

/** Waits until all have ended, then rejects with the first error. */
export async function allSettled(promises: readonly Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(promises);
  await Promise.all(promises);
}
