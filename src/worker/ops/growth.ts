/** Which ops add state. They are rejected while memory or the store is nearly full (worker/shard/watermark.ts). */
import type { Slot } from '../../lock/slot.ts';
import { findToken } from '../../lock/transitions.ts';
import { Kind, type Op } from '../../platform/op.ts';
import { isRetry, rowOf } from './quotas.ts';

/** A holder that reports its progress in the metadata must not lose its lock over a few more digits. */
const METADATA_GROWTH_BYTES_MAX = 64;

type Rule = (slot: Slot, op: Op) => boolean;

const never: Rule = () => false;
/** A retry must learn of its earlier effect, and a waiter must keep its position. */
const unlessRetry: Rule = (slot, op) => !isRetry(slot, op);

const ADDS_STATE: Readonly<Record<Kind, Rule>> = {
  [Kind.acquire]: unlessRetry,
  [Kind.sessionOpen]: unlessRetry,
  [Kind.sessionJoin]: joinsNewSlot,
  [Kind.renew]: enlargesMetadata,
  [Kind.jobSkip]: () => true,
  // Watches are not stored, and have their own rule for memory (responses/watches.ts).
  [Kind.watch]: never,

  // These complete an acquire whose claim exists.
  [Kind.sessionActivate]: never,
  [Kind.confirm]: never,

  [Kind.sessionRenew]: never,
  [Kind.stubRenew]: never,
  [Kind.downgrade]: never,
  [Kind.adopt]: never,
  [Kind.release]: never,
  [Kind.cancel]: never,
  [Kind.force]: never,
  [Kind.cancelWait]: never,
  [Kind.sessionEnd]: never,
  [Kind.stubEnd]: never,
  [Kind.get]: never,
  [Kind.verify]: never,
  [Kind.list]: never,
  [Kind.sessionGet]: never,
  [Kind.jobGet]: never,
  [Kind.jobReset]: never,
};

export function addsState(slot: Slot, op: Op): boolean {
  return ADDS_STATE[op.kind as Kind](slot, op);
}

/** A widening that has begun is completed. */
function joinsNewSlot(slot: Slot, op: Op): boolean {
  const slots = slot.extras.sessionSlots.get(rowOf(slot, op));
  return slots !== undefined && !slots.isWide && slots.get(op.joinedSlot) === undefined;
}

function enlargesMetadata(slot: Slot, op: Op): boolean {
  if (op.metadataLength <= METADATA_GROWTH_BYTES_MAX) return false;
  const row = findToken(slot, rowOf(slot, op), op.bytes, op.tokenAt, op.tokenLength);
  return row !== 0 && op.metadataLength > slot.metadataLength(row) + METADATA_GROWTH_BYTES_MAX;
}
