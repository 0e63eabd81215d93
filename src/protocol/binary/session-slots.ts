/**
 * The list of slots in which a session has locks. The session's own slot returns it as the detail of a
 * response. It passes only between worker and front.
 *
 *   slots := (slot:u16 state:u8)*          little-endian
 */
import type { OpResponse } from './response.ts';
import { type GrowingBytes, ProtocolError } from '../bytes.ts';

/**
 * A slot is pending while the session's first acquire there is in progress, and active after it
 * succeeded.
 */
export const SlotState = { pending: 0, active: 1 } as const;

export interface SessionSlot {
  readonly slot: number;
  readonly state: number;
}

const SLOT_BYTES = 3;

/** Appends one slot to `out`, which becomes the detail of the response. */
export function addSessionSlot(out: GrowingBytes, slot: number, state: number): void {
  out.ensure(SLOT_BYTES);
  out.view.setUint16(out.length, slot, true);
  out.view.setUint8(out.length + 2, state);
  out.length += SLOT_BYTES;
}

/** Reads the slots in the detail of `response`. @throws ProtocolError */
export function readSessionSlots(response: OpResponse): SessionSlot[] {
  const { detailBytes, detailAt, detailLength } = response;
  if (detailLength % SLOT_BYTES !== 0)
    throw new ProtocolError(`a list of slots cannot have ${detailLength} bytes`);
  const slots: SessionSlot[] = [];
  for (let at = detailAt; at < detailAt + detailLength; at += SLOT_BYTES) {
    const state = detailBytes[at + 2];
    if (state > SlotState.active) throw new ProtocolError(`invalid slot state ${state} at ${at}`);
    slots.push({ slot: detailBytes[at] | (detailBytes[at + 1] << 8), state });
  }
  return slots;
}
