/**
 * Rebuilds a slot that came from another shard, from the checkpoint that was written when it left. The
 * result is the same as after a handover to another worker: claims keep their remaining time, and waiting
 * clients return to their positions in the queue.
 */
import { loadCheckpoint } from '../../../lock/journal/checkpoint.ts';
import { Slot } from '../../../lock/slot.ts';
import type { Arena } from '../../../lock/table/arena.ts';
import type { Moment } from '../../../lock/journal/claim-ages.ts';
import { type MovingSlot, type OwnedSlot, cleanSlot } from '../../term/owned-slot.ts';

/** @param endedKeepMs how long ended tokens are remembered */
export function arrivedSlot(
  { slot: number, record, chunks, frozenAt }: MovingSlot,
  { now, wallMs }: Moment,
  endedKeepMs: number,
  arena: Arena,
): OwnedSlot {
  const slot = new Slot(number, endedKeepMs, arena);
  if (chunks.length > 0) loadCheckpoint(slot, chunks, now, true, wallMs);
  const first = { epoch: record.epoch, owner: record.term, next: null, checkpoint: null, segments: [] };
  const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
  return { ...cleanSlot(slot, first, slot.counter, bytes), frozenAt };
}
