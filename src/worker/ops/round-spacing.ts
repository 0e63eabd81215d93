/**
 * Delays a worker's next round: while its store can't take many (worker/shard/storage-space.ts), or while the round has
 * only early releases.
 */
import type { Clock, Timer } from '../../platform/clock.ts';

export class RoundSpacing {
  /** When the delay began, in monotonic ms. */
  since = -Infinity;
  private readonly clock: Clock;
  private readonly onOver: () => void;
  private timer: Timer | undefined;

  constructor(clock: Clock, onOver: () => void) {
    this.clock = clock;
    this.onOver = onOver;
  }

  /** Whether a round may be sent now. If not, `onOver` is called once it may. */
  isOver(spacingMs: number): boolean {
    const leftMs = spacingMs === 0 ? 0 : this.since + spacingMs - this.clock.now();
    if (leftMs > 0) this.timer ??= this.clock.after(Math.ceil(leftMs), this.expire);
    return leftMs <= 0;
  }

  private readonly expire = (): void => {
    this.timer = undefined;
    this.onOver();
  };
}
