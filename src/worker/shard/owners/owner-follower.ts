/**
 * Tracks the slot owners of a shard on which this process has no term, because it is a gateway or the shard is
 * served only in other regions. It writes nothing. The front forwards requests to the owners.
 */
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { decodeHalted, HALTED_KEY } from '../../../storage/slots/records.ts';
import type { ShardStore } from '../../../storage/store.ts';
import type { ShardReport } from '../shard-report.ts';
import { ShardHalted } from '../view/older-copy.ts';
import { ShardView } from '../view/shard-view.ts';
import type { SeenTerms } from '../view/term-changes.ts';
import type { OwnerMapPublisher } from './owner-map-publisher.ts';

/**
 * A stopping process shows `leaving` for LIMITS.balancerCheckMs before it hands its slots over. The whole stop can fit
 * between two polls, and would then look like a crash. So a change of owners causes a read if the last one is this old.
 */
const OWNERS_CHANGED_POLL_MS = LIMITS.balancerCheckMs / 2;

export class OwnerFollower {
  private readonly store: ShardStore;
  private readonly publisher: OwnerMapPublisher;
  private readonly report: ShardReport;
  private readonly verify: (() => Promise<void>) | undefined;
  private readonly view: ShardView;
  /** The terms of the last read that found any. */
  private lastTerms: readonly string[] = [];
  /** From the last read to the next. */
  private pollMs: number = LIMITS.followMs;
  private stopped = false;

  /** @param verify called whenever all terms are new, as after a restore. While it rejects, the shard is not used */
  constructor(
    store: ShardStore,
    clock: Clock,
    publisher: OwnerMapPublisher,
    report: ShardReport,
    verify?: () => Promise<void>,
  ) {
    this.verify = verify;
    this.store = store;
    this.publisher = publisher;
    this.report = report;
    this.view = new ShardView(store, clock, {
      ownersChanged: (slots) => {
        if (this.stopped) return;
        publisher.publishOwners(slots, this.view.slots);
        this.readWithin(OWNERS_CHANGED_POLL_MS);
      },
      keyWritten: (key, value) => {
        if (!this.stopped) publisher.keyWritten(key, value);
      },
    });
  }

  run(): Promise<void> {
    return this.view.follow({
      isWanted: () => !this.stopped,
      pollMs: () => this.pollMs,
      beforeRead: () => void (this.pollMs = LIMITS.followMs),
      accept: (terms) => this.accept(terms),
      refreshed: () => this.report.readSucceeded(),
      failed: (error) => this.report.readFailed(error),
    });
  }

  /** Call this when the owners seem outdated. It causes at most one read every LIMITS.termPollMs. */
  wake(): void {
    this.readWithin(LIMITS.termPollMs);
  }

  stop(): void {
    this.stopped = true;
    this.view.slots.close();
    this.view.wake();
  }

  private readWithin(pollMs: number): void {
    this.pollMs = Math.min(this.pollMs, pollMs);
    this.view.reschedule();
  }

  /** @throws ShardHalted, ShardError */
  private async accept({ living }: SeenTerms): Promise<boolean> {
    if (this.stopped) return false;
    if (living.size === 0) {
      this.publisher.publishTerms(living);
      const halted = await this.store.get(HALTED_KEY);
      if (halted !== undefined) throw new ShardHalted(decodeHalted(halted.value).reason);
      return true;
    }
    // No term outlives a restore, after which records can have lower revisions than the known ones.
    if (!this.lastTerms.some((term) => living.has(term))) await this.startOver();
    if (this.stopped) return false;
    this.publisher.publishTerms(living);
    this.lastTerms = [...living.keys()];
    return true;
  }

  private async startOver(): Promise<void> {
    this.view.slots.forget();
    try {
      await this.verify?.();
    } catch (error) {
      if (!this.stopped) this.publisher.publishTerms(new Map());
      throw error;
    }
  }
}
