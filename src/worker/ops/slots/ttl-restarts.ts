/**
 * Restarts the TTLs of the slots that a worker begins to serve. Visiting millions of rows would prolong a
 * takeover, so locks with a single holder are left for later:
 *
 *   unarmed ──an op on the lock arrives, or a scan or the sweep reaches its slot──► armed, with a timer
 *
 * Either way the TTL counts from when the slot was first served, so no response shows a difference. An
 * unarmed claim cannot expire, so a slow sweep can only make an expiry late.
 *
 * A slot that was kept from the worker's last term still has its old times. They are dropped before the slot's
 * first op, or by the sweep.
 */
import { rearm } from '../../../lock/journal/replay.ts';
import type { Slot } from '../../../lock/slot.ts';
import { RowKind } from '../../../lock/table/row-kinds.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { WorkerCounters } from '../../../platform/metrics/counters.ts';
import { type BatchBytes, RecordField, sizeAt, slotAt } from '../../channel/op-record.ts';
import type { Expiry } from './expiry.ts';

const { HASH, KEY, KEY_LENGTH } = RecordField;

interface Restart {
  readonly slot: Slot;
  /** Monotonic ms. */
  readonly servedAt: number;
}

export class TtlRestarts {
  private readonly expiry: Expiry;
  private readonly counters: WorkerCounters;
  /** The slots that the sweep has not reached, by number. */
  private readonly pending = new Map<number, Restart>();
  private mayHaveOldTimes = false;

  constructor(expiry: Expiry, counters: WorkerCounters) {
    this.expiry = expiry;
    this.counters = counters;
  }

  get isPending(): boolean {
    return this.pending.size > 0;
  }

  add(slot: Slot, servedAt: number): void {
    if (slot.count === 0) return slot.dropOldTimes();
    const restart = { slot, servedAt };
    this.pending.set(slot.number, restart);
    if (slot.hasOldTimes) this.mayHaveOldTimes = true;
    else this.begin(restart);
  }

  /** Sessions, stubs and contended locks are armed before any op, because ops on other keys depend on them. */
  private begin(restart: Restart): void {
    const { slot } = restart;
    slot.dropOldTimes();
    this.arm(restart, slot.stubs());
    if (!slot.hasExtras) return;
    this.arm(restart, [...slot.extras.sessionSlots.keys(), ...slot.extras.contendedLocks.keys()]);
  }

  /** If the slot is handed over, its unarmed claims get their full TTL there. */
  remove(slot: Slot): void {
    this.pending.delete(slot.number);
  }

  /** Arms what the ops of a batch will see. Call it before they are decided. */
  armFor(batch: BatchBytes): void {
    const { bytes, view } = batch;
    for (let at = 0; at < batch.length; at += sizeAt(batch, at)) {
      const restart = this.pending.get(slotAt(batch, at));
      if (restart === undefined) continue;
      if (restart.slot.hasOldTimes) this.begin(restart);
      const keyLength = view.getUint16(at + KEY_LENGTH, true);
      const row = restart.slot.find(bytes, at + KEY, keyLength, view.getInt32(at + HASH, true));
      if (row !== 0 && isLeftOver(restart.slot, row)) this.arm(restart, [row]);
    }
  }

  /** For an op that may see the stubs of any slot. */
  dropOldTimes(): void {
    if (!this.mayHaveOldTimes) return;
    this.mayHaveOldTimes = false;
    for (const one of this.pending.values()) if (one.slot.hasOldTimes) this.begin(one);
  }

  /** Completes slots until it has visited this many rows. */
  sweep(rowsMax: number = LIMITS.ttlRestartRowsMax): void {
    let visited = 0;
    for (const { slot } of this.pending.values()) {
      if (visited >= rowsMax) return;
      this.complete(slot);
      visited += slot.count;
    }
  }

  /** Arms what is left of the slot, and returns it. Call it before reading locks that no op has named. */
  complete(slot: Slot | undefined): Slot | undefined {
    const restart = slot && this.pending.get(slot.number);
    if (slot === undefined || restart === undefined) return slot;
    if (slot.hasOldTimes) this.begin(restart);
    const rows = slot.rows().filter((row) => isLeftOver(slot, row));
    this.arm(restart, rows);
    this.pending.delete(slot.number);
    return slot;
  }

  private arm({ slot, servedAt }: Restart, rows: readonly number[]): void {
    const schedule = (row: number): void => {
      this.counters.sawTtl(slot.ttlMs(row));
      this.expiry.schedule(slot.arena, row, slot.freeAt(row));
    };
    rearm(slot, servedAt, schedule, rows);
  }
}

/**
 * Whether the row is an inherited claim that may lack its time or its timer. A claim whose renewal is in
 * flight is unarmed too, but must get its time from that commit.
 */
function isLeftOver(slot: Slot, row: number): boolean {
  return (
    slot.kind(row) === RowKind.claim && slot.fencingToken(row) <= slot.servedFrom && !slot.awaitsCommit(row)
  );
}
