/** Several locks that are held together. */
import type { Lock, ReleaseOptions } from './lock.ts';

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
  return Object.assign([...locks], {
    signal: AbortSignal.any(locks.map((lock) => lock.signal)),
    remainingMs: () => locks.reduce((least, lock) => Math.min(least, lock.remainingMs()), Infinity),
    assertHeld: () => locks.forEach((lock) => lock.assertHeld()),
    release: (options?: ReleaseOptions) => allSettled(locks.map((lock) => lock.release(options))),
    [Symbol.asyncDispose]: () => disposeAll(locks),
  });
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
