/** Elections: one leadership after the other, each with a signal for its end. */
import { offAbort, onAbort } from '../aborts.ts';
import { alsoIterable } from '../pages.ts';
import type { Claim } from './claim.ts';
import { releaseQuietly } from './disposal.ts';
import type { HeldLock } from './held-lock.ts';
import type { Lock } from './lock.ts';
import { lossSignal, refresh } from './loss-signal.ts';

/** The lock of an election, which its holder has for as long as it is the leader. */
export interface Leadership extends Lock {
  /**
   * Aborts whenever the leader's work must stop: at a loss, like `signal`, but also just before the lock is
   * released, and when the campaign is cancelled. A cancelled leader keeps the lock until its loop's body ends.
   */
  readonly ended: AbortSignal;
}

export function elect(
  acquire: () => Promise<Lock>,
  cancel: AbortSignal | undefined,
): Promise<Leadership> & AsyncIterable<Leadership> {
  // For a single leadership, `cancel` ends only the wait, as for any acquire.
  let campaignCancel: AbortSignal | undefined;
  const win = async (): Promise<Leadership> => {
    const lock = (await acquire()) as HeldLock;
    let ended: AbortSignal | undefined;
    // Created on demand, because `campaignCancel` is only known once a loop has begun.
    const get = (): AbortSignal => refresh((ended ??= endSignalOf(lock.claim, campaignCancel)));
    return Object.defineProperty(lock as Lock, 'ended', { get, configurable: true }) as Leadership;
  };
  return alsoIterable(win(), async function* (first) {
    campaignCancel = cancel;
    for (let leadership = await first; ; leadership = await win()) {
      (leadership as Lock as HeldLock).claim.isInBlock = true;
      try {
        yield leadership;
      } finally {
        await releaseQuietly(leadership);
      }
    }
  });
}

function endSignalOf(claim: Claim, cancel: AbortSignal | undefined): AbortSignal {
  const ended = lossSignal(() => {
    try {
      claim.throwIfOver();
    } catch (error) {
      return error;
    }
    return cancel?.aborted && (cancel.reason || true);
  });
  const notify = (): unknown => refresh(ended);
  const observer = { notify, aborted: notify };
  if (!claim.isOver) onAbort(cancel, observer);
  claim.changed = () => {
    if (!claim.isOver) return;
    offAbort(cancel, observer);
    // The work hears of a release before the request that lets the successor start is sent.
    if (claim.isReleased) notify();
    else claim.keeper.notifySoon(observer);
  };
  return ended;
}
