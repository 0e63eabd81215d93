/**
 * Up to where a shard's published entries may be deleted. That is the summary's position, because the summary must have
 * the heads of a shard that is removed or lost. But a summary that has stalled must not fill the shard.
 */
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { type Bookmark, passedIn, type Position, positionIn } from '../../../storage/trail/readers.ts';

export class TrimPosition {
  private readonly shard: string;
  private readonly clock: Clock;
  /** A published position that the summary has yet to reach, and since when. */
  private awaited: Position = { revision: 0 };
  private awaitedAt = 0;

  constructor(shard: string, clock: Clock) {
    this.shard = shard;
    this.clock = clock;
  }

  next(published: Position, summary: Bookmark | undefined): Position | undefined {
    const summarized = summary && positionIn(summary, this.shard);
    const { revision, history } = this.awaited;
    if (history !== published.history || passedIn(history ?? '', summarized) >= revision) {
      this.awaited = published;
      this.awaitedAt = this.clock.now();
    }
    const hasStalled = this.clock.now() - this.awaitedAt > LIMITS.summaryStallMs;
    return hasStalled ? published : summarized;
  }
}
