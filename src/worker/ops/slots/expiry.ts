/** Expires the rows of a worker's slots, with one timing wheel for all shards. */
import type { Slot } from '../../../lock/slot.ts';
import type { Arena } from '../../../lock/table/arena.ts';
import { TimingWheel } from '../../../lock/table/timing-wheel.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';

export interface RowExpirer {
  /** Ends the row if it has expired. Returns when to check again (monotonic ms), 0: never. */
  expire(owned: OwnedSlot, row: number, now: number): number;
}

/** Entries of the timing wheel to process before yielding to requests. */
const EXPIRY_BUDGET = 1_024;

/** The table of the wheel whose entries are the deadlines of wide sessions. Arenas are numbered from 1. */
const DEADLINES = 0;

interface ArenaSlots {
  readonly arena: Arena;
  /** By the index of the slot's table in the arena. */
  readonly slots: ({ readonly owned: OwnedSlot; readonly shard: RowExpirer } | undefined)[];
}

export class Expiry {
  /** Called when a timer of `scheduleDeadline` fires. */
  onDeadline: (id: number, now: number) => void = () => {};
  private readonly wheel: TimingWheel;
  private readonly onScheduled: () => void;
  /** The served slots of each arena, by the arena's number in the timing wheel. */
  private readonly slotsByArena = new Map<number, ArenaSlots>();
  private lastTable = 0;
  /** The timers up to this time have fired (monotonic ms). */
  private advancedTo = 0;

  /** @param onScheduled called for each new timer, which may be due before the worker's next tick */
  constructor(now: number, onScheduled: () => void) {
    this.wheel = new TimingWheel(now);
    this.onScheduled = onScheduled;
  }

  /** From now on `shard` expires the slot's rows when their timers fire. */
  add(owned: OwnedSlot, shard: RowExpirer): void {
    const { arena, tableIndex } = owned.slot;
    if (arena.wheelTable === 0) arena.wheelTable = ++this.lastTable;
    const arenaSlots = this.slotsByArena.get(arena.wheelTable) ?? { arena, slots: [] };
    arenaSlots.slots[tableIndex] = { owned, shard };
    this.slotsByArena.set(arena.wheelTable, arenaSlots);
  }

  remove({ arena, tableIndex }: Slot): void {
    const slots = this.slotsByArena.get(arena.wheelTable)?.slots ?? [];
    slots[tableIndex] = undefined;
    if (slots.every((other) => other === undefined)) this.slotsByArena.delete(arena.wheelTable);
  }

  /** Sets the timer of the row to `freeAt`, unless it is set to an earlier time. */
  schedule(arena: Arena, row: number, freeAt: number): void {
    const at = arena.timerAt(row)!;
    // A timer that fired while none of its arena's slots was served is still set in its block.
    if (at > this.advancedTo && at <= freeAt) return;
    arena.setTimerAt(row, freeAt);
    this.onScheduled();
    this.wheel.schedule(arena.wheelTable, row, freeAt);
  }

  scheduleDeadline(id: number, at: number): void {
    this.onScheduled();
    this.wheel.schedule(DEADLINES, id, at);
  }

  nextAt(): number {
    return this.wheel.nextAt();
  }

  /** Fires the timers that are due. Returns true if some are left for the next call. */
  advance(now: number): boolean {
    this.advancedTo = now;
    return this.wheel.advance(now, EXPIRY_BUDGET, (table, row) => this.timerFired(table, row, now));
  }

  /** The wheel may have old entries for a block of memory: only the one for its `timerAt` counts. */
  private timerFired(table: number, row: number, now: number): void {
    if (table === DEADLINES) return this.onDeadline(row, now);
    const arenaSlots = this.slotsByArena.get(table);
    const at = arenaSlots?.arena.timerAt(row);
    if (arenaSlots === undefined || at === undefined || !(at > 0 && at <= now)) return;
    arenaSlots.arena.setTimerAt(row, 0);
    // The block may belong to another slot by now.
    const served = arenaSlots.slots[arenaSlots.arena.tableOf(row)];
    // A row with old times gets a new timer when its TTL restarts.
    if (served === undefined || served.owned.slot.hasOldTimes) return;
    const again = served.shard.expire(served.owned, row, now);
    if (again !== 0 && again !== Infinity) this.schedule(arenaSlots.arena, row, again);
  }
}
