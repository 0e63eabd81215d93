/**
 * Acquires several locks without holding some of them while it waits for another, which
 * could deadlock programs that are safe with redlock.
 *
 *   wait for one lock ─► try the others ─► all are held
 *          ▲                   │ one is held by somebody else
 *          └── release all ◄───┘ (that one is waited for next)
 */
import { setTimeout as pause } from 'node:timers/promises';
import { groupOf } from '../locks/group.ts';
import {
  type AcquireOptions,
  type Holdfast,
  HoldfastError,
  LockHeldError,
  type LockGroup,
  UnavailableError,
} from '../index.ts';

/**
 * The longest pause before a retry. The pause is random, so that two callers don't block each other
 * forever.
 */
const PAUSE_MS_MAX = 50;

/** The result is in the order of `names`, which must be distinct. */
export async function acquireAllOrNone(
  holdfast: Holdfast,
  names: readonly string[],
  options: AcquireOptions,
  waitMs: number,
): Promise<LockGroup> {
  if (names.length === 0) return groupOf([]);
  const waitUntil = performance.now() + waitMs;
  // Callers that want the same locks begin with the same one, so one of them wins.
  let [awaited] = names.toSorted();
  for (;;) {
    const leftMs = Math.max(0, waitUntil - performance.now());
    const first = await holdfast.acquire(awaited, { ...options, waitMs: leftMs });
    try {
      const others = await holdfast.acquireAll(
        names.filter((name) => name !== awaited),
        options,
      );
      if (first.remainingMs() > 0) return groupOf(others.toSpliced(names.indexOf(awaited), 0, first));
      await others[Symbol.asyncDispose]();
      throw new UnavailableError('The first lock had expired when the others were granted');
    } catch (error) {
      await first[Symbol.asyncDispose]();
      if (!(error instanceof HoldfastError && error.retryable) || performance.now() >= waitUntil) throw error;
      if (error instanceof LockHeldError) awaited = nameOf(error.lock, names);
    }
    await pause(Math.random() * PAUSE_MS_MAX);
  }
}

/** An error has the full name of a lock, which begins with the place of the client if it has one. */
function nameOf(fullName: string, names: readonly string[]): string {
  return names.includes(fullName) ? fullName : fullName.replace(/^@[^:]*:/, '');
}
