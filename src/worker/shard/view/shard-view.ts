/**
 * Follows the living terms and the slot records of one shard. It writes nothing.
 *
 *   get the terms ──► read the slot records, if they are stale ──► pause ─┐
 *     ▲                                                                   │
 *     └── a poll is due, the watch shows that a term began or ended, or the feed has news
 *
 * Every commit rewrites a term key, so those keys are polled instead of watched. Only the first worker of a
 * process does that. The views of the others get their data from its feed (feed.ts).
 *
 * A read that crosses regions takes up to 0.3 s, and may wait as long for the one before it. So after an
 * eviction, the view also reads the terms from a member in its own region, and the takeover begins at once.
 */
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { BEGUN_PREFIX, EVICTED_PREFIX } from '../../../storage/slots/records.ts';
import type { ShardStore, WatchEvent } from '../../../storage/store.ts';
import { oneAtATime } from '../contract.ts';
import { type FeedMessage, FeedReceiver, type FeedSender } from './feed.ts';
import { Pause } from './pause.ts';
import { SlotView, type SlotViewListener } from './slot-view.ts';
import { NO_TERMS, readTermChanges, readTermsAt, type SeenTerms } from './term-changes.ts';

/** Controls one run of `follow`, and receives its results. */
export interface ViewObserver {
  /** Call `wake` when this has become false. */
  isWanted(): boolean;
  /** The time between two refreshes. Call `reschedule` when it has become shorter. */
  pollMs(): number;
  /** Called just before this view sends a read of the terms. */
  beforeRead?(): void;
  /** Decides whether terms from the feed or from a near member are used. If not, the view reads them itself. */
  isPlausible?(terms: SeenTerms): boolean;
  /** Called before the terms are passed on. Resolves to false if they must not be acted on. */
  accept(terms: SeenTerms): Promise<boolean>;
  /** The terms and the slot records are now current. */
  refreshed(terms: SeenTerms): void;
  failed(error: unknown): void;
}

export class ShardView {
  readonly slots: SlotView;
  terms = NO_TERMS;
  /** When this view's last read of the terms was sent, or failed (monotonic ms). */
  readAt = -Infinity;
  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly pause: Pause;
  private readonly alone = oneAtATime('ShardView.follow');
  private observer: ViewObserver | undefined;
  private sender: FeedSender | undefined;
  private receiver: FeedReceiver | undefined;
  private refreshedAt = -Infinity;
  /** What the next refresh must read from the store, even if there is a feed. */
  private mustRead: 'changes' | 'all' | undefined;
  private lastReadMs = 0;
  private cachedOwners: ReadonlySet<string> | undefined;

  constructor(store: ShardStore, clock: Clock, listener: Omit<SlotViewListener, 'received'>) {
    this.store = store;
    this.clock = clock;
    this.pause = new Pause(clock);
    this.slots = new SlotView(store, clock, {
      ...listener,
      received: (events) => this.keysReceived(events),
      ownersChanged: (slots) => {
        this.cachedOwners = undefined;
        if (!this.slots.isFed && slots.some((slot) => this.namesNewTerm(slot))) this.wake();
        listener.ownersChanged(slots);
      },
    });
  }

  /** The terms that own slots or were handed some, dead ones too. '' stands for slots with neither. */
  get owners(): ReadonlySet<string> {
    this.cachedOwners ??= new Set(
      Array.from(this.slots.records.values(), ({ record }) => record.owner ?? record.next ?? ''),
    );
    return this.cachedOwners;
  }

  /** Whether there are slots that a living term is about to take. */
  get hasSlotsToTake(): boolean {
    const { living } = this.terms;
    return living.size > 0 && [...this.owners].some((owner) => !living.has(owner));
  }

  /**
   * Refreshes the view for as long as the observer wants it. Rejects only if runs overlap.
   * @param sender set if this view feeds the other workers
   */
  follow(observer: ViewObserver, sender?: FeedSender): Promise<void> {
    return this.alone(() => this.run(observer, sender));
  }

  private async run(observer: ViewObserver, sender?: FeedSender): Promise<void> {
    const receiver = new FeedReceiver(this.slots, this.clock);
    this.observer = observer;
    this.sender = sender;
    this.receiver = receiver;
    this.refreshedAt = -Infinity;
    this.distrust();
    while (observer.isWanted()) {
      const dueAt = Math.min(this.refreshedAt + observer.pollMs(), receiver.expiresAt ?? Infinity);
      const waitMs = dueAt - this.clock.now();
      if (waitMs > 0) await this.pause.wait(waitMs);
      else await this.refresh(observer, receiver).catch((error: unknown) => this.failed(observer, error));
    }
    sender?.sendDoubt();
    receiver.leave();
    this.observer = undefined;
    this.sender = undefined;
    this.receiver = undefined;
  }

  /** Reads the terms from the store at once. */
  wake(): void {
    this.mustRead ??= 'changes';
    this.refreshNow();
  }

  reschedule(): void {
    this.pause.end();
  }

  /** Makes the next refresh read from the store, because the view may be wrong. */
  distrust(): void {
    this.mustRead = 'all';
    this.slots.distrust();
  }

  /**
   * Makes the fed workers use their idle connections. If a member of the store has failed, they then leave
   * it before a takeover or a commit has to wait for it.
   */
  probeConnections(): void {
    this.sender?.sendDoubt();
  }

  receive(message: FeedMessage): void {
    const action = this.receiver?.receive(message);
    if (action === 'read') this.wake();
    if (action === 'use') this.refreshNow();
  }

  private refreshNow(): void {
    this.refreshedAt = -Infinity;
    this.pause.end();
  }

  private async refresh(observer: ViewObserver, receiver: FeedReceiver): Promise<void> {
    const { slots } = this;
    this.refreshedAt = this.clock.now();
    receiver.leaveIfSilent();
    if (!(await this.refreshTerms(observer, receiver))) return;
    slots.storeIsAt(this.terms.revision);
    // The watch may use a member that failed together with the owner, and then doesn't show who takes the slots.
    if (!slots.isFed && slots.silentMs > LIMITS.recordPollOrphanedMs && this.hasSlotsToTake) slots.distrust();
    if (slots.isStale) await slots.read();
    if (observer.isWanted()) observer.refreshed(this.terms);
  }

  private async refreshTerms(observer: ViewObserver, receiver: FeedReceiver): Promise<boolean> {
    if (!this.slots.isFed || this.mustRead !== undefined) return this.readTerms(observer, receiver);
    if (receiver.terms === this.terms) return true;
    if (observer.isPlausible?.(receiver.terms) === false) return this.readTerms(observer, receiver);
    this.terms = receiver.terms;
    return observer.accept(this.terms);
  }

  private async readTerms(observer: ViewObserver, receiver: FeedReceiver): Promise<boolean> {
    const { store, clock, sender } = this;
    const before = this.terms;
    const known = this.mustRead === 'all' ? NO_TERMS : before;
    this.mustRead = undefined;
    const sentAt = clock.now();
    // A store that is always slow, because it is far away or overloaded, must not get more reads for that.
    const stallMs = Math.max(LIMITS.stallMs, 3 * this.lastReadMs);
    const slow = sender && clock.after(stallMs, () => this.probeConnections());
    observer.beforeRead?.();
    const { terms, changes } = await readTermChanges(store, known).finally(() => slow?.cancel());
    // A read from a near member has overtaken this one, whose result could look like an older copy.
    if (this.terms !== before) return false;
    this.terms = terms;
    this.readAt = sentAt;
    this.lastReadMs = clock.now() - sentAt;
    receiver.termsRead(terms);
    if (!(await observer.accept(terms))) return false;
    sender?.sendTerms(terms, changes, this.slots.revision, observer.pollMs());
    return true;
  }

  /** Only a shortcut: the next refresh reads the terms anyway. @param revision that of an eviction */
  private async readNearTerms(revision: number): Promise<void> {
    const { observer, sender, slots } = this;
    const reader = this.store.readerFrom?.(revision);
    if (reader === undefined || observer?.isPlausible === undefined) return;
    // If the member has failed, that refresh reports it.
    const read = await readTermsAt(reader, revision).catch(() => undefined);
    if (read === undefined || observer !== this.observer || !observer.isWanted()) return;
    const { terms, changes } = read;
    if (revision <= this.terms.revision || slots.isFed || slots.isStale || !observer.isPlausible(terms))
      return;
    this.terms = terms;
    if (!(await observer.accept(terms))) return;
    sender?.sendTerms(terms, changes, slots.revision, observer.pollMs());
    observer.refreshed(terms);
  }

  private failed(observer: ViewObserver, error: unknown): void {
    this.refreshedAt = this.clock.now();
    this.readAt = this.refreshedAt;
    this.distrust();
    this.probeConnections();
    observer.failed(error);
  }

  /** Called with the keys that this view has got from the store itself. */
  private keysReceived(events: readonly WatchEvent[]): void {
    this.sender?.sendKeys(events);
    const { living, revision } = this.terms;
    for (const { key, value, modRevision } of events) {
      if (modRevision <= revision) continue;
      const isBegunKey = key.startsWith(BEGUN_PREFIX);
      const endsTerm =
        value === undefined
          ? isBegunKey && living.has(key.slice(BEGUN_PREFIX.length))
          : key.startsWith(EVICTED_PREFIX);
      // A read of the changes would only show that some term is missing.
      if (endsTerm) this.mustRead = 'all';
      if (endsTerm && value !== undefined)
        this.readNearTerms(modRevision).catch((error: unknown) => this.observer?.failed(error));
      if (endsTerm || (isBegunKey && value !== undefined)) this.wake();
    }
  }

  /** The watch doesn't show when a term on an embedded shard begins. */
  private namesNewTerm(slot: number): boolean {
    const seen = this.slots.records.get(slot);
    if (seen === undefined || seen.modRevision <= this.terms.revision) return false;
    const term = seen.record.owner ?? seen.record.next;
    return term !== null && !this.terms.living.has(term);
  }
}
