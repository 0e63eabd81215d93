/**
 * The clients that wait for or watch locks in one shard's slots, and the backlog of
 * grants.
 *
 *   an op frees more locks than it may grant at once ──► backlog ──step by step──► all granted
 *   the slot goes to another owner ──► waiters and watchers get the response `moving`
 *
 * The queue of waiters is part of the slot's stored state. A waiter is *attached*
 * while a client is connected for it. One without a client is not granted, and its
 * timer removes it.
 */
import { detachAll } from '../../lock/queue.ts';
import { detach, expire, heldFor, grantBacklog } from '../../lock/machine.ts';
import type { JobRoom } from '../../lock/machine-observer.ts';
import { RowKind } from '../../lock/table/row-kinds.ts';
import { CODES } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind } from '../../platform/op.ts';
import type { OwnedSlot } from '../term/owned-slot.ts';
import { CachedNames } from './responses/cached-names.ts';
import { writeRejection } from './responses/decide.ts';
import { NotificationWriter, type NotificationHost } from './responses/notification-writer.ts';
import type { Round } from './responses/round.ts';
import type { Expiry } from './slots/expiry.ts';

/** Number of grants for one slot before the next slot and other ops get their turn. */
const GRANTS_AT_ONCE = 256;

/**
 * The share of a round that expiries and the backlog may fill. The rest stays free for requests,
 * however many locks are released.
 */
const EXPIRY_SHARE = 1 / 3;
const BACKLOG_SHARE = 1 / 2;

export class AttachedClients {
  readonly notifications: NotificationWriter;
  readonly cachedNames: CachedNames;
  /** Slots that have more locks to grant. */
  private readonly backlog = new Set<OwnedSlot>();
  /** Rows whose timers fired while the open round had no room. They have no timer until `catchUp`. */
  private postponed: { readonly owned: OwnedSlot; readonly row: number }[] = [];
  private readonly expiry: Expiry;

  constructor(
    host: NotificationHost & { readonly cacheConnection: number },
    openRound: Round,
    jobRoom: JobRoom,
  ) {
    this.expiry = host.expiry;
    this.notifications = new NotificationWriter(host, openRound, jobRoom);
    this.cachedNames = new CachedNames(this.notifications.watches, host.cacheConnection);
  }

  /** True when states are due for watchers, which need a round trip. */
  get hasWatchStatesDue(): boolean {
    return this.notifications.watches.hasDue;
  }

  get hasBacklog(): boolean {
    return this.backlog.size > 0 || this.postponed.length > 0;
  }

  /** Call after the machine has changed this slot. */
  slotChanged(owned: OwnedSlot): void {
    if (owned.slot.hasBacklog) this.backlog.add(owned);
  }

  /** Does postponed expiries and grants. Call it before ops fill a new round, or they may never find room. */
  catchUp(now: number, changed: (owned: OwnedSlot) => void): void {
    const { postponed, notifications } = this;
    let done = 0;
    while (done < postponed.length && notifications.round.isBelow(EXPIRY_SHARE)) {
      const { owned, row } = postponed[done++];
      const again = this.expire(owned, row, now, changed);
      if (again !== 0 && again !== Infinity) this.expiry.schedule(owned.slot.arena, row, again);
    }
    postponed.splice(0, done);
    this.grantBacklog(now, changed);
  }

  /**
   * Grants locks of the backlog, slot by slot, until half of the round is full: the rest is for
   * other ops.
   */
  private grantBacklog(now: number, changed: (owned: OwnedSlot) => void): void {
    const { notifications } = this;
    for (const owned of this.backlog) {
      if (!notifications.round.isBelow(BACKLOG_SHARE)) return;
      const { slot } = owned;
      const before = slot.counter;
      notifications.now = now;
      const more = grantBacklog(slot, now, notifications.round.effects, notifications, GRANTS_AT_ONCE);
      if (slot.counter !== before) changed(owned);
      this.backlog.delete(owned);
      if (!more) continue;
      // The slot goes to the end of the backlog.
      this.backlog.add(owned);
      if (slot.counter === before) return;
    }
  }

  /** Ends the row if it has expired. Returns when its timer should fire again (monotonic ms), 0: never. */
  expire(owned: OwnedSlot, row: number, now: number, changed: (owned: OwnedSlot) => void): number {
    const { notifications } = this;
    const { slot } = owned;
    if (!notifications.round.isBelow(EXPIRY_SHARE)) {
      if (this.postponed.length >= LIMITS.postponedExpiriesMax) return now + LIMITS.workerTickMs;
      this.postponed.push({ owned, row });
      return 0;
    }
    const before = slot.counter;
    const isClaim = slot.claims.exists(row) && slot.claims.kind(row) === RowKind.claim;
    const heldMs = isClaim ? heldFor(slot, row, now) : 0;
    notifications.now = now;
    const again = expire(slot, row, now, notifications.round.effects, notifications);
    if (slot.counter === before) return again;
    if (heldMs > 0) notifications.counters.recordHold(heldMs);
    changed(owned);
    return again;
  }

  /** Writes the states that are due for watchers into `round`, which is about to be sent. */
  writeWatchStates(round: Round, now: number): void {
    this.notifications.watches.writeDue(round, now);
  }

  /**
   * The connection has closed. Its watches end. Its waiters keep their positions for a while, but
   * are granted nothing until their clients reattach.
   */
  detach({ slot }: OwnedSlot, connection: number, now: number): void {
    detach(slot, connection, now, this.notifications);
    this.notifications.watches.removeOf(slot, connection);
  }

  /**
   * This worker no longer serves the slots: sends `moving` to their waiters and watchers, which then
   * retry at the next owner.
   */
  leave(slots: Iterable<OwnedSlot>, round: Round, now: number): void {
    const left = new Set(slots);
    this.postponed = this.postponed.filter(({ owned }) => !left.has(owned));
    for (const owned of left) this.leaveSlot(owned, round, now);
  }

  private leaveSlot(owned: OwnedSlot, round: Round, now: number): void {
    const { slot } = owned;
    const code = CODES.moving.wire;
    const redirect = (kind: Kind, { connection, id }: { connection: number; id: number }): void => {
      const to = { connection, id, kind, slot: slot.number, receivedAt: now, since: now };
      round.addFor(to, code, 0, writeRejection(round, id, code));
    };
    this.backlog.delete(owned);
    if (!slot.hasExtras) return;
    for (const waiter of slot.extras.attached.values()) redirect(Kind.acquire, waiter);
    detachAll(slot);
    this.notifications.watches.removeAll(slot, (watcher) => redirect(Kind.watch, watcher));
  }
}
