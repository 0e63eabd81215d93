/**
 * Tracks the slot owners of a shard that is served only in other regions. This process begins no term
 * there and writes nothing. Its front forwards requests to the owners.
 *
 *   read the living terms, and the slot records if they are not watched ──► pause ─┐
 *     ▲                                                                            │
 *     └── every followMs, or at once when a slot has an owner that is not known ───┘
 */
import { type Clock, sleep, type Timer } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { ShardReport } from '../shard-report.ts';
import type { OwnerMapPublisher } from './owner-map-publisher.ts';
import { SlotView } from './slot-view.ts';
import { readTerms } from '../takeover/takeover.ts';

export class OwnerFollower {
  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly publisher: OwnerMapPublisher;
  private readonly report: ShardReport;
  private readonly view: SlotView;
  private known: ReadonlySet<string> = new Set();
  private hasNewOwner = false;
  private stopped = false;
  private timer: Timer | undefined;
  private endPause: (() => void) | undefined;

  constructor(store: ShardStore, clock: Clock, publisher: OwnerMapPublisher, report: ShardReport) {
    this.store = store;
    this.clock = clock;
    this.publisher = publisher;
    this.report = report;
    this.view = new SlotView(store, clock, {
      ownersChanged: (slots) => this.ownersChanged(slots),
      keyWritten: () => {},
    });
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      try {
        await this.read();
        this.report.readSucceeded();
      } catch (error) {
        this.view.distrust();
        this.report.readFailed(error);
      }
      // Owners change in groups, and one read finds the terms of all of them.
      if (!this.stopped) await sleep(this.clock, LIMITS.termPollMs);
      if (!this.stopped && !this.hasNewOwner) await this.pause();
    }
  }

  stop(): void {
    this.stopped = true;
    this.view.close();
    this.endPause?.();
  }

  private async read(): Promise<void> {
    this.hasNewOwner = false;
    const { living } = await readTerms(this.store);
    if (this.stopped) return;
    this.known = new Set(living.keys());
    this.publisher.publishTerms(living);
    if (this.view.isStale) await this.view.read();
  }

  private ownersChanged(slots: readonly number[]): void {
    if (this.stopped) return;
    this.publisher.publishOwners(slots, this.view);
    const owners = slots.map((slot) => this.view.records.get(slot)?.record.owner ?? undefined);
    this.hasNewOwner ||= owners.some((owner) => owner !== undefined && !this.known.has(owner));
    if (this.hasNewOwner) this.endPause?.();
  }

  private async pause(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.endPause = resolve;
      this.timer = this.clock.after(LIMITS.followMs, resolve);
    });
    this.timer?.cancel();
    this.endPause = undefined;
  }
}
