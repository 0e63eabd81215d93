/**
 * The slots of one shard that this worker hands over to other terms.
 *
 *   planned ──fits in a commit───► frozen ──its record names `next`──► handed over ───taken───► done
 *      └─ dropped when the                  (in the same commit)         └─ if `next` is over,
 *         plan changes                                                      its successor takes the slot
 *
 * Open handovers are bounded in number, size and age, because nobody serves their slots. The new owner takes
 * further slots only after it has loaded the previous ones, so its speed sets the pace.
 */
import { SlotSet } from '../../../platform/slot-set.ts';
import type { SlotRecord } from '../../../storage/slots/records.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';
import { HandoverPace } from './pace.ts';

/** No slot is frozen while the open handovers have reached one of these. */
type OpenLimits = Readonly<Record<'slots' | 'bytes' | 'ageMs', number>>;

export class Handovers {
  readonly pace = new HandoverPace();
  /** The worker is stopping or can't be reached, so its handovers are not background work. */
  isUrgent = false;
  /** No further slot is frozen, whatever is planned. */
  isSuspended = false;
  /** The term that should own each slot. */
  private planned = new Map<number, string>();
  /** The open handovers: slots that are frozen or handed over and not known to be taken. */
  private readonly open = new Map<
    number,
    { readonly next: string; readonly bytes: number; readonly frozenAt: number }
  >();
  private openBytes = 0;
  private openMax: OpenLimits = { slots: 0, bytes: 0, ageMs: 0 };
  /** The time of the last tick. `isDue` must not change by itself while a commit is planned. */
  private now = 0;
  /** The slots of which the standby has copies. It reports them only for a stopping worker. */
  private copied = new SlotSet();

  /** Replaces the plan. Slots that are already frozen stay frozen. */
  plan(moves: Map<number, string>, openMax: OpenLimits): void {
    const rank = ([slot]: [number, string]): number => Number(this.copied.has(slot));
    // The lowest slot stays longest, because keep-alives of wide sessions address a term through it.
    this.planned = new Map([...moves].sort((a, b) => rank(a) - rank(b) || b[0] - a[0]));
    this.openMax = openMax;
  }

  /** These slots go last, because they lose least if the process is killed or its time runs out. */
  setCopied(slots: SlotSet): void {
    this.copied = slots;
    this.plan(this.planned, this.openMax);
  }

  /** Call this at each tick. @param ops how many ops the worker has decided so far */
  advance(ops: number, now: number): void {
    this.now = now;
    this.pace.advance(ops, now);
  }

  resume(now: number): void {
    this.isSuspended = false;
    this.pace.restart(now);
  }

  /** True when a slot can be frozen now. */
  get isDue(): boolean {
    if (this.planned.size <= this.pace.heldBack || this.isSuspended) return false;
    const [oldest] = this.open.values();
    if (oldest !== undefined && this.now - oldest.frozenAt >= this.openMax.ageMs) return false;
    return this.open.size < this.openMax.slots && this.openBytes < this.openMax.bytes;
  }

  /** Number of slots that are frozen or handed over, and not known to be taken. */
  get openCount(): number {
    return this.open.size;
  }

  /** Returns the next slot to freeze, with its new term. Slots that may not leave yet stay planned. */
  next(ownedSlots: ReadonlyMap<number, OwnedSlot>): { slot: number; next: string } | undefined {
    if (!this.isDue) return undefined;
    for (const [slot, next] of this.planned) {
      const owned = ownedSlots.get(slot);
      if (owned?.lacksRecord) continue;
      const bytes = owned?.slot.sizeBytes ?? 0;
      this.planned.delete(slot);
      this.open.set(slot, { next, bytes, frozenAt: this.now });
      this.openBytes += bytes;
      return { slot, next };
    }
    return undefined;
  }

  /**
   * True while the slot is being handed over: this worker no longer serves it, and no other term has
   * taken it.
   */
  isOpen(slot: number): boolean {
    return this.open.has(slot);
  }

  /**
   * Called when a slot's record has changed in the shard. Returns true if that closes a handover, so that
   * another can start.
   */
  recordChanged(slot: number, { owner, next }: SlotRecord, me: string): boolean {
    const to = this.open.get(slot)?.next;
    if (to === undefined || owner === me || (owner === null && next === to)) return false;
    this.forget(slot);
    return true;
  }

  /** Closes the slot's handover. */
  forget(slot: number): void {
    this.openBytes -= this.open.get(slot)?.bytes ?? 0;
    this.open.delete(slot);
  }

  /**
   * Keeps only the open slots for which `isOpen` is true: not handed over yet, or handed to a living term.
   */
  forgetDead(isOpen: (slot: number, next: string) => boolean): void {
    for (const [slot, { next }] of this.open) if (!isOpen(slot, next)) this.forget(slot);
  }

  clear(): void {
    this.planned = new Map();
    this.open.clear();
    this.openBytes = 0;
  }
}
