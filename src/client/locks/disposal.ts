/** The end of a block: a loss is an error, but a failed release only delays the next holder. */
import { LockLostError } from '../errors.ts';
import type { Claim } from './claim.ts';
import type { Lock } from './lock.ts';

/** Returns the error of a claim that is over, which the caller throws to its holder. */
export function report(claim: Claim): LockLostError {
  for (const one of [claim, claim.renewer]) if (one.loss) one.isEndKnown = true;
  return claim.error;
}

/** Ends an `await using` block. A loss is thrown only once, because a second error hides the first. */
export async function dispose(claims: readonly Claim[]): Promise<void> {
  const isLossKnown = claims.some((claim) => claim.isEndKnown && claim.loss);
  const releases = claims.map((claim) => {
    const isQuiet = isLossKnown || claim.isEndKnown;
    claim.isEndKnown = true;
    return claim.release().catch((error: unknown) => {
      if (isQuiet || claim.isEndedByProgram || !(error instanceof LockLostError)) return undefined;
      report(claim);
      return error;
    });
  });
  const loss = (await Promise.all(releases)).find(Boolean);
  // If the block has thrown, its caller gets a `SuppressedError`. Only this error alone means that it has returned.
  if (loss) throw withValue(loss, undefined);
}

/** For code that reports a loss in another way. If the lock can't be released, it ends with its TTL. */
export function releaseQuietly(lock: Lock): Promise<void> {
  return lock.release().catch(() => undefined);
}

/** Adds what the work has returned to a loss. Other errors stay as they are. */
export function withValue(error: unknown, value: unknown): unknown {
  if (!(error instanceof LockLostError)) return error;
  return new LockLostError(error.lock, error.reason, {
    ...('cause' in error && { cause: error.cause }),
    value,
  });
}
