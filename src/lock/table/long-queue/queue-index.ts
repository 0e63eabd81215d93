/**
 * Searches a long queue in log n steps. After a takeover, or when a client falls silent, a thousand
 * waiters may have to be passed, and walking past them would make every op on the lock a hundred times as expensive.
 *
 * The index only mirrors the queue, so it can be dropped at any time.
 */
import { PrefixSums } from './prefix-sums.ts';

/** What a waiter means to those behind it. */
export interface Standing {
  /** Nobody passes a blocking waiter: it is granted next, or the queue stops there. */
  readonly isBlocking: boolean;
  /** The permits that those who pass it must leave free. */
  readonly reserved: number;
  /** The key of the firing that its client waits for. */
  readonly firing: string | undefined;
}

interface Entry {
  /** Its index in `rows` and in the sums. */
  readonly at: number;
  firing: string | undefined;
}

export class QueueIndex {
  /** The waiters whose firing may have succeeded. At first that could be any of them. */
  readonly unchecked: Set<number>;
  private readonly standingOf: (row: number) => Standing;
  private readonly capacity: number;
  /** In the order of the queue, including the waiters that have left. */
  private readonly rows: number[] = [];
  private readonly entries = new Map<number, Entry>();
  private readonly byFiring = new Map<string, Set<number>>();
  private readonly present: PrefixSums;
  private readonly blocking: PrefixSums;
  private readonly reserved: PrefixSums;

  constructor(waiters: ReadonlySet<number>, standingOf: (row: number) => Standing) {
    this.unchecked = new Set(waiters);
    this.standingOf = standingOf;
    // As many further waiters fit in, so they pay for the next index.
    this.capacity = 2 * waiters.size;
    this.present = new PrefixSums(this.capacity);
    this.blocking = new PrefixSums(this.capacity);
    this.reserved = new PrefixSums(this.capacity);
    for (const row of waiters) this.add(row);
  }

  get isFull(): boolean {
    return this.rows.length === this.capacity;
  }

  get hasBlocking(): boolean {
    return this.blocking.total > 0;
  }

  get allReserved(): number {
    return this.reserved.total;
  }

  /** 1 = next. */
  positionOf(row: number): number {
    return this.present.sumBefore(this.entries.get(row)!.at) + 1;
  }

  reservedBefore(row: number): number {
    return this.reserved.sumBefore(this.entries.get(row)!.at);
  }

  /** Yields the first blocking waiter for as long as there is one, so the caller must remove it or stop. */
  *blockingWaiters(): Generator<number> {
    while (this.hasBlocking) yield this.rows[this.blocking.firstPositive()];
  }

  succeeded(firing: string): void {
    for (const row of this.byFiring.get(firing) ?? []) this.unchecked.add(row);
  }

  /** Appends a waiter. The index must not be full. */
  add(row: number): void {
    const at = this.rows.push(row) - 1;
    this.entries.set(row, { at, firing: undefined });
    this.present.set(at, 1);
    this.update(row);
  }

  /** Call whenever the waiter's standing may have changed. */
  update(row: number): void {
    this.setStanding(row, this.standingOf(row));
  }

  remove(row: number): void {
    this.setStanding(row, { isBlocking: false, reserved: 0, firing: undefined });
    this.present.set(this.entries.get(row)!.at, 0);
    this.entries.delete(row);
    this.unchecked.delete(row);
  }

  private setStanding(row: number, { isBlocking, reserved, firing }: Standing): void {
    const entry = this.entries.get(row)!;
    this.blocking.set(entry.at, isBlocking ? 1 : 0);
    this.reserved.set(entry.at, reserved);
    if (entry.firing !== undefined) {
      const rows = this.byFiring.get(entry.firing)!;
      rows.delete(row);
      if (rows.size === 0) this.byFiring.delete(entry.firing);
    }
    entry.firing = firing;
    if (firing !== undefined) this.byFiring.set(firing, (this.byFiring.get(firing) ?? new Set()).add(row));
  }
}
