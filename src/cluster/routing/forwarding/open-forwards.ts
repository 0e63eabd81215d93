/**
 * Counts the forwards in flight for each slot. While there are any, new ops for the slot may go only to
 * the same term. Once that term rejects a forward, new ops wait, because the forwards still in flight
 * are older and will be returned as well.
 *
 *   none ─ begin ─► in flight ─ done, the last one ─► none
 *                       └─ returned ─► returning ─ done, the last one ─► none,
 *                                                 and a backoff before the next try
 */
import { LIMITS } from '../../../platform/limits.ts';
import { backoffMs } from '../../../platform/backoff.ts';

export class OpenForwards {
  private readonly count: Uint32Array;
  /** By slot: 1 if the term rejected a forward. */
  private readonly returning: Uint8Array;
  /** By slot: the term of the last forward. It outlasts the forward, so that it seldom has to be written. */
  private readonly term: (string | undefined)[];
  /** By slot: when ops may be sent to its owner again. */
  private readonly retryAt = new Map<number, number>();
  /** By slot: the number of consecutive rejections by its owner. */
  private readonly rejections = new Map<number, number>();

  constructor(slots: number) {
    this.count = new Uint32Array(slots);
    this.returning = new Uint8Array(slots);
    this.term = new Array<string | undefined>(slots).fill(undefined);
  }

  /** Whether any forward for the slot is in flight. */
  isOpen(slot: number): boolean {
    return this.count[slot] > 0;
  }

  /** Whether an op for the slot may be forwarded to `term` now. */
  mayGoTo(slot: number, term: string): boolean {
    if (this.count[slot] === 0) return this.retryAt.size === 0 || !this.retryAt.has(slot);
    return this.returning[slot] === 0 && this.term[slot] === term;
  }

  begin(slot: number, term: string): void {
    if (this.term[slot] !== term) this.term[slot] = term;
    this.count[slot]++;
  }

  /** A forward completed, was returned or was abandoned. Returns whether it was the last one in flight. */
  done(slot: number): boolean {
    if (this.count[slot] === 0) return false;
    if (this.rejections.size > 0 && this.returning[slot] === 0) this.rejections.delete(slot);
    if (--this.count[slot] > 0) return false;
    this.returning[slot] = 0;
    return true;
  }

  /** A forward was rejected; `done` follows. Returns the term that rejected it. */
  returned(slot: number): string | undefined {
    if (this.returning[slot] === 0) this.rejections.set(slot, (this.rejections.get(slot) ?? 0) + 1);
    this.returning[slot] = 1;
    return this.term[slot];
  }

  /** Slots with forwards in flight to `term`. */
  slotsTo(term: string): Set<number> {
    const slots = new Set<number>();
    for (let slot = 0; slot < this.term.length; slot++)
      if (this.isOpen(slot) && this.term[slot] === term) slots.add(slot);
    return slots;
  }

  /** Pauses forwarding for the slot. The delay doubles with each consecutive rejection, up to a limit. */
  backOff(slot: number, now: number): void {
    if (this.retryAt.has(slot)) return;
    const doublings = Math.max(0, (this.rejections.get(slot) ?? 0) - 1);
    const delayMs = backoffMs(doublings, LIMITS.notOwnerRetryMs, LIMITS.notOwnerRetryMsMax);
    this.retryAt.set(slot, now + delayMs);
  }

  /** Call when the slot has a new owner, to which ops may be sent immediately. */
  resetBackOff(slot: number): void {
    this.retryAt.delete(slot);
    this.rejections.delete(slot);
  }

  /** Removes and returns the slots whose backoff has ended by `now`. */
  takeDue(now: number): number[] {
    const slots: number[] = [];
    for (const [slot, at] of this.retryAt) if (at <= now) slots.push(slot);
    for (const slot of slots) this.retryAt.delete(slot);
    return slots;
  }

  /** When the first backoff ends; Infinity if there is none. */
  get nextRetryAt(): number {
    let next = Infinity;
    for (const at of this.retryAt.values()) if (at < next) next = at;
    return next;
  }
}
