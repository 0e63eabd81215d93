/** Calls to the home of a session, and the list of slots in its responses. */
import { LIMITS } from '../../../platform/limits.ts';
import { Kind, KindFlag, Op } from '../../../platform/op.ts';
import { SlotSet } from '../../../platform/slot-set.ts';
import type { OpResponse } from '../../../protocol/binary/response.ts';
import {
  readSessionSlots,
  readWideSlots,
  type SessionSlot,
  type WideSlots,
} from '../../../protocol/binary/session-slots.ts';
import { type Done, RetryOn } from '../internal-calls.ts';
import type { SessionContext } from './context.ts';

export interface SlotList {
  readonly ttlMs: number;
  /** All slots of a narrow session, and the active ones of a wide session, which normally has none. */
  readonly listed: readonly SessionSlot[];
  /** undefined: the session is narrow. */
  readonly wide: WideSlots | undefined;
}

const op = new Op();

export function callHome(session: SessionContext, kind: number, retryOn: RetryOn, done: Done): void {
  fill(session, kind);
  session.calls.call(op, retryOn, done);
}

/** Extends a wide session, all of whose stubs are renewed. */
export function extendHome(session: SessionContext, done: Done): void {
  fill(session, Kind.sessionRenew);
  op.set(KindFlag.afterStubs);
  session.calls.call(op, RetryOn.shed, done);
}

/** Joins all slots of the place around `slot`, or as many as fit into the journal entry. */
export function joinPlace(session: SessionContext, slot: number, done: Done): void {
  session.name.atHome(op, Kind.sessionJoin, session.receivedAt);
  op.set(KindFlag.widens);
  op.joinedSlot = session.calls.slots.placeAround(slot).last;
  session.calls.call(op, RetryOn.unknown, done);
}

function fill({ name, receivedAt }: SessionContext, kind: number): void {
  name.atHome(op, kind, receivedAt);
}

/** Reads a successful response, and records whether this process's acquires may skip the join. */
export function learnSlots({ known, name }: SessionContext, response: OpResponse): SlotList {
  const slots = readSlots(response);
  if (slots.wide !== undefined) known.widened(name);
  else known.narrowed(name);
  return slots;
}

export function readSlots(response: OpResponse): SlotList {
  return { ttlMs: response.ttlMs, listed: readSessionSlots(response), wide: readWideSlots(response) };
}

export function allSlotsOf({ listed, wide }: SlotList): SlotSet {
  const all = wide?.pending.copy() ?? new SlotSet();
  for (const { slot } of listed) all.add(slot);
  return all;
}

/** Whether the home lists all slots of the place around `slot`, and no slot as active. */
export function hasWholePlace({ calls }: SessionContext, { listed, wide }: SlotList, slot: number): boolean {
  const { first, last } = calls.slots.placeAround(slot);
  return slot <= last && listed.length === 0 && wide?.pending.count(first, last) === last - first + 1;
}

/** A slot of a place in which the session has too many slots to stay narrow; -1 = none. */
export function slotToWiden(session: SessionContext, slots: SlotList): number {
  const { listed, wide } = slots;
  if (wide === undefined && listed.length <= LIMITS.narrowSessionSlotsMax) return -1;
  const all = wide !== undefined && listed.length === 0 ? wide.pending : allSlotsOf(slots);
  for (let slot = all.next(0); slot >= 0;) {
    const { first, last } = session.calls.slots.placeAround(slot);
    if (all.count(first, last) > LIMITS.narrowSessionSlotsMax && !hasWholePlace(session, slots, slot))
      return slot;
    slot = all.next(first + LIMITS.slots);
  }
  return -1;
}
