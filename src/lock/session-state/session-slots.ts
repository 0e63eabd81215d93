/** The slots that a session's home lists for it. A wide session has thousands, so those are kept as bits. */
import { LIMITS } from '../../platform/limits.ts';
import { SlotSet } from '../../platform/slot-set.ts';

/** A slot's state in a session. An `active` slot must have a stub; a `pending` one may have one. */
export const SessionSlot = { pending: 0, active: 1 } as const;
export type SessionSlot = (typeof SessionSlot)[keyof typeof SessionSlot];

export class SessionSlots {
  /** The slots that are not in `manyPending`. */
  readonly few = new Map<number, SessionSlot>();
  /** All pending slots, once there have been more than a narrow session has. */
  manyPending: SlotSet | undefined = undefined;
  pendingCount = 0;

  // ---- in memory only
  /**
   * Until this time (monotonic ms), a wide session had lost no lock: its widening or its last complete keep-alive
   * began then. -Infinity: unknown. undefined: the session is narrow.
   */
  intactAt: number | undefined = undefined;
  /** The `servedFrom` of the home's slot for which `intactAt` holds. */
  private servedFrom = -1;

  get isWide(): boolean {
    return this.intactAt !== undefined && this.pendingCount > LIMITS.narrowSessionSlotsMax;
  }

  /** Call before each op. A new owner can tell a wide session only by its long list of pending slots. */
  serve(servedFrom: number): void {
    if (servedFrom === this.servedFrom) return;
    this.servedFrom = servedFrom;
    this.intactAt = this.pendingCount > LIMITS.narrowSessionSlotsMax ? -Infinity : undefined;
  }

  get(slot: number): SessionSlot | undefined {
    return this.manyPending?.has(slot) ? SessionSlot.pending : this.few.get(slot);
  }

  set(slot: number, state: SessionSlot): void {
    const before = this.get(slot);
    if (before === SessionSlot.pending) this.pendingCount--;
    if (state === SessionSlot.pending) this.pendingCount++;
    if (state === SessionSlot.pending && this.manyPending !== undefined) {
      if (before !== undefined) this.few.delete(slot);
      return this.manyPending.add(slot);
    }
    this.manyPending?.delete(slot);
    this.few.set(slot, state);
    if (this.manyPending === undefined && this.pendingCount > LIMITS.narrowSessionSlotsMax)
      this.usePendingBits();
  }

  /** A generator would take most of the time of a checkpoint. */
  each(visit: (slot: number, state: SessionSlot) => void): void {
    const { few, manyPending: many } = this;
    for (const [slot, state] of few) visit(slot, state);
    if (many === undefined) return;
    for (let slot = many.next(0); slot >= 0; slot = many.next(slot + 1)) visit(slot, SessionSlot.pending);
  }

  [Symbol.iterator](): Iterator<[number, SessionSlot]> {
    const all: [number, SessionSlot][] = [];
    this.each((slot, state) => all.push([slot, state]));
    return all.values();
  }

  private usePendingBits(): void {
    this.manyPending = new SlotSet();
    for (const [slot, state] of this.few) if (state === SessionSlot.pending) this.set(slot, state);
  }
}
