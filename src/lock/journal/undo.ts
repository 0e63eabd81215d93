/**
 * Takes back effects that were decided but may never be committed, newest first. An effect says which row it
 * added, and `EffectWriter.oldRows` has the rows that it changed or removed.
 *
 * Rare effects can't be undone: forced releases, adoptions, lock delays, changes of existing sessions and atomic
 * batches, and records of firings.
 */
import type { Slot } from '../slot.ts';
import { RowKind, WithdrawReason } from '../table/row-kinds.ts';
import { dropStub, removeRow } from '../transitions.ts';
import { type Effect, EffectKind, type EffectWriter, readEffects } from './effects.ts';
import { loadRow } from './replay.ts';

/** Copies of the bytes of an EffectWriter, and of its `oldRows`. */
export interface DecidedEntry {
  readonly effects: Uint8Array;
  readonly oldRows: Uint8Array | undefined;
}

type Step = Pick<Effect, 'kind' | 'number' | 'counter' | 'hash' | 'fencingToken' | 'reason' | 'jobChange'>;

interface SlotLog {
  readonly steps: Step[];
  /** By the number of the row: its earlier states, oldest first. */
  readonly oldRows: Map<number, Effect[]>;
}

export function copyDecided({ bytes, start, at, oldRows }: EffectWriter): DecidedEntry {
  return { effects: bytes.slice(start, at), oldRows: oldRows?.bytes.slice(0, oldRows.at) };
}

export class UndoLog {
  private readonly logs = new Map<number, SlotLog>();

  /** @param entries oldest first, up to the last effect that was decided */
  constructor(entries: readonly DecidedEntry[]) {
    for (const { effects, oldRows } of entries) {
      readEffects(
        effects,
        0,
        effects.length,
        ({ slot, kind, number, counter, hash, fencingToken, reason, jobChange }) => {
          if (!this.logs.has(slot)) this.logs.set(slot, { steps: [], oldRows: new Map() });
          this.logs.get(slot)!.steps.push({ kind, number, counter, hash, fencingToken, reason, jobChange });
        },
      );
      if (oldRows === undefined) continue;
      readEffects(oldRows, 0, oldRows.length, (row) => {
        const states = this.logs.get(row.slot)!.oldRows;
        if (!states.has(row.number)) states.set(row.number, []);
        states.get(row.number)!.push({ ...row });
      });
    }
  }

  /** Returns false if an effect can't be undone. The slot must not be used then. */
  undo(slot: Slot): boolean {
    const log = this.logs.get(slot.number);
    if (log === undefined) return true;
    for (const step of log.steps.toReversed()) {
      // The slot has left and returned since, so it was loaded with this effect.
      if (step.number <= slot.servedFrom) break;
      if (step.counter !== slot.counter || !undoStep(slot, step, log)) return false;
      slot.counter = step.number - 1;
    }
    slot.untimedUpTo = Math.min(slot.untimedUpTo, slot.counter);
    if (slot.hasExtras) restoreOrder(slot);
    return true;
  }
}

function undoStep(slot: Slot, step: Step, { oldRows }: SlotLog): boolean {
  const { kind, number, hash, fencingToken, reason } = step;
  // `forgotten` has the same kind, but doesn't move the counter.
  if (kind === EffectKind.raised) return step.counter > number;
  // That running time has passed anyway, and each later effect on the records sets the clock again.
  if (kind === EffectKind.jobs) return step.jobChange.kind === 'clock';
  const row = slot.findFenced(hash | 0, kind === EffectKind.promoted ? number : fencingToken);
  switch (kind) {
    case EffectKind.opened:
      dropStub(slot, row);
      return true;
    case EffectKind.granted:
    case EffectKind.queued:
      removeRow(slot, row);
      return true;
    case EffectKind.promoted:
    case EffectKind.renewed:
    case EffectKind.downgraded: {
      const old = oldRows.get(fencingToken)?.pop();
      if (old !== undefined) removeRow(slot, row);
      return restoreRow(slot, old) !== 0;
    }
    case EffectKind.ended:
    case EffectKind.withdrawn: {
      // A row that still exists has become a lock delay.
      const restored = row === 0 ? restoreRow(slot, oldRows.get(fencingToken)?.pop()) : 0;
      if (restored === 0) return false;
      const hasAddedToken =
        kind === EffectKind.ended ? !slot.isPending(restored) : reason === WithdrawReason.released;
      return !hasAddedToken || slot.forgetToken(restored);
    }
    default:
      return false;
  }
}

/** Returns the row, or 0 if its old state was not saved. */
function restoreRow(slot: Slot, old: Effect | undefined): number {
  if (old === undefined) return 0;
  const row = loadRow(slot, old, old.kind === EffectKind.granted ? RowKind.claim : RowKind.waiter);
  if (typeof row === 'string') return 0;
  slot.setGrantedAt(row, old.timeMs);
  // The row was saved before its grant was committed.
  if (old.timeMs === 0) slot.markUntimed(old.number);
  return row;
}

/** Restored rows were added last, but holders and waiters belong in the order of their numbers. */
function restoreOrder(slot: Slot): void {
  for (const contendedLock of new Set(slot.extras.contendedLocks.values())) contendedLock.sort(slot.claims);
}
