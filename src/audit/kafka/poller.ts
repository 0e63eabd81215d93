/** The loop in which the parts of a publisher poll. A stop ends its pause at once. */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';

export class Poller {
  isStopped = false;
  private readonly clock: Clock;
  private endPause: (() => void) | undefined;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Resolves after `stop`, once the last call of `poll` has ended. */
  async run(poll: () => Promise<unknown>): Promise<void> {
    while (!this.isStopped) {
      await poll();
      if (this.isStopped) return;
      await new Promise<void>((resolve) => {
        const timer = this.clock.after(LIMITS.publisherPollMs, resolve);
        this.endPause = () => (timer.cancel(), resolve());
      });
    }
  }

  stop(): void {
    this.isStopped = true;
    this.endPause?.();
  }
}
