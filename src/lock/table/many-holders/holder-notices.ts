/**
 * Chooses which of a lock's many holders hear of a new waiter. Telling all of them each time would cost
 * holders × waiters events.
 *
 *   granted or renewed ──a waiter──► told once ──a waiter, at least REPEAT_AFTER_MS later──► told twice
 *
 * Claims in sessions are never renewed, so all n holders also hear of every nth waiter. On average, that makes
 * at most two events per grant or renewal, and one per waiter.
 */

/** The first event may arrive together with the grant, before the application can listen for it. */
export const REPEAT_AFTER_MS = 100;

export class HolderNotices {
  private readonly holders: ReadonlyMap<number, number>;
  private readonly untold: Set<number>;
  /** Row → when it was told, oldest first. */
  private readonly toldOnce = new Map<number, number>();
  /** The number of waiters since all holders were told. */
  private waiters = 0;

  constructor(holders: ReadonlyMap<number, number>) {
    this.holders = holders;
    this.untold = new Set(holders.values());
  }

  /** Call whenever a holder's listener is set. */
  listens(row: number): void {
    this.toldOnce.delete(row);
    this.untold.add(row);
  }

  remove(row: number): void {
    if (!this.untold.delete(row)) this.toldOnce.delete(row);
  }

  /** Returns the holders that hear of the waiter that is queued now. */
  takeDue(now: number): number[] {
    const { holders, untold, toldOnce } = this;
    const due: number[] = [];
    for (const [row, toldAt] of toldOnce) {
      if (now < toldAt + REPEAT_AFTER_MS) break;
      toldOnce.delete(row);
      due.push(row);
    }
    for (const row of untold) {
      untold.delete(row);
      toldOnce.set(row, now);
      due.push(row);
    }
    if (++this.waiters < holders.size) return due;
    this.waiters = 0;
    return [...holders.values()];
  }
}
