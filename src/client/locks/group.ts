/** Several locks that are held together. */
import { Queue } from '../collections/heap.ts';
import type { HeldLock } from './held-lock.ts';
import type { Claim } from './claim.ts';
import { dispose, report } from './disposal.ts';
import type { Lock, ReleaseOptions } from './lock.ts';
import { lossSignal, refresh } from './loss-signal.ts';

/** An array of locks that can be used as one. `await using` releases all of them, and throws if one was lost. */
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
  let made: Checks | undefined;
  // Created on demand, because they cost time at each renewal.
  const checks = (): Checks => (made ??= checksOf(locks as HeldLock[]));
  const release = (options?: ReleaseOptions) => allSettled(locks.map((lock) => lock.release(options)));
  const group: Omit<LockGroup, 'signal'> = Object.assign([...locks], {
    remainingMs: () => checks().weakest()?.leftMs() ?? Infinity,
    assertHeld() {
      const weakest = checks().weakest();
      if (weakest?.leftMs() === 0) throw report(weakest);
    },
    release,
    [Symbol.asyncDispose]: () => dispose((locks as HeldLock[]).map(({ claim }) => claim)),
  });
  const get = (): AbortSignal => checks().signal();
  return Object.defineProperty(group, 'signal', { get, enumerable: true, configurable: true }) as LockGroup;
}

interface Checks {
  /** Returns the lock that has ended first, or will. */
  weakest(): Claim | undefined;
  signal(): AbortSignal;
}

/** Keeps the locks sorted by deadline, so that a check needs to look at only one. */
function checksOf(locks: readonly HeldLock[]): Checks {
  const held = new Queue<Claim>();
  let ended: Claim | undefined;
  let lost: Claim | undefined;
  let signal: AbortSignal | undefined;
  const notify = (): unknown => lost && signal && refresh(signal);
  const changed = (claim: Claim): void => {
    if (!claim.isOver) return void held.set(claim, claim.deadline);
    held.delete(claim);
    ended ??= claim;
    if (!lost && claim.loss) (lost = claim).keeper.notifySoon({ notify });
  };
  for (const { claim } of locks) changed(Object.assign(claim, { changed }));
  const findLoss = (): unknown => {
    if (!lost) held.first?.leftMs();
    return lost?.loss;
  };
  return {
    weakest() {
      if (findLoss()) notify();
      return ended ?? held.first;
    },
    signal: () => refresh((signal ??= lossSignal(findLoss))),
  };
}

/** Waits until all have ended, then rejects with the first error. */
export async function allSettled(promises: readonly Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(promises);
  await Promise.all(promises);
}
