/**
 * The context of one decision on one slot: state, time, and where effects and
 * notifications go. One object is reused; `begin` prepares it for the next
 * decision.
 */
import { OpFlag } from '../platform/op.ts';
import type { EffectWriter } from './journal/effects.ts';
import { latin1 } from './latin1.ts';
import { RowFlag } from './table/row-kinds.ts';
import type { Slot } from './slot.ts';
import type { Waiter } from './waiter.ts';
import type { MachineObserver } from './machine-observer.ts';

export class Decision {
  slot!: Slot;
  /** Monotonic ms. */
  now = 0;
  effects!: EffectWriter;
  observer!: MachineObserver;
  /**
   * The waiter that the current op is about, 0 = none. The op's response reports its
   * grant, so the observer is not called for it.
   */
  ownWaiter = 0;
  /** The key of the firing whose success this decision has recorded. */
  succeededFiring: string | undefined = undefined;

  begin(slot: Slot, now: number, effects: EffectWriter, observer: MachineObserver): void {
    this.slot = slot;
    this.now = now;
    this.effects = effects;
    this.observer = observer;
    this.ownWaiter = 0;
    this.succeededFiring = undefined;
  }

  /** Returns the number of the next effect. */
  nextNumber(): number {
    this.slot.raiseToFloor(this.effects);
    return ++this.slot.counter;
  }

  /** Notifies the observer that the lock of `row` has changed, if a client watches it. */
  notifyWatchers(row: number): void {
    const { slot } = this;
    if (!slot.isWatched) return;
    const { claims } = slot;
    const key = latin1(claims.bytes, claims.keyAt(row), claims.keyLength(row));
    if (slot.extras.watched.has(key)) this.observer.changed(slot, key);
  }

  attach(row: number, waiter: Waiter): void {
    const { claims, extras } = this.slot;
    extras.attached.set(row, waiter);
    extras.silent.delete(row);
    claims.setFlags(row, claims.flags(row) | RowFlag.extras);
    this.slot.contendedLockOf(row)?.queueIndex?.update(row);
  }
}

/** Registers the client for events about this claim, if it asked for them. */
export function listen(slot: Slot, row: number, from: Pick<Waiter, 'flags' | 'connection' | 'origin'>): void {
  if ((from.flags & OpFlag.events) === 0) return;
  slot.claims.setListener(row, from.flags & OpFlag.forwarded ? from.connection : 0, from.origin);
  slot.contendedLockOf(row)?.notices?.listens(row);
}
