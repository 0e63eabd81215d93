/**
 * The slots in the responses to ops on sessions. They pass only between workers and fronts, as the detail of a
 * response.
 *
 *   from the home    slots := (slot:u16 state:u8)*          little-endian
 *   … if it is wide  the pending slots as bits, then `slots` with the active ones. The section `queue` has the
 *                    length of the bits, and in place of `retryAfterMs` the `sinceIntactMs` of `WideSlots`
 *   from a term      isLost:u8, then the slots that the op has covered, as bits. `queue` has the number of locks
 *
 * The last one is sent only in response to the flag `wholeTerm`.
 */
import { SlotSet } from '../../platform/slot-set.ts';
import { type OpResponse, Section } from './response.ts';
import { GrowingBytes, ProtocolError } from '../bytes.ts';

/** An active slot must have a stub of the session. A pending one may have one. */
export const SlotState = { pending: 0, active: 1 } as const;

export interface SessionSlot {
  readonly slot: number;
  readonly state: number;
}

export interface WideSlots {
  /** Shared with other sessions, so it must not be changed. */
  readonly pending: SlotSet;
  /** The session had lost no lock this long ago. */
  readonly sinceIntactMs: number;
}

/** What a term has done with a wide session. */
export interface Coverage {
  /** undefined: the session has lost locks there. */
  readonly slots: SlotSet | undefined;
  readonly locks: number;
}

const SLOT_BYTES = 3;
const SINCE_INTACT_MS_MAX = 0xffff_ffff;
const coverage = new GrowingBytes();
/** Most wide sessions list the same slots, and each copy would be memory outside the heap. */
let lastPending = new SlotSet();

/** Appends one slot to `out`, which becomes the detail of the response. */
export function addSessionSlot(out: GrowingBytes, slot: number, state: number): void {
  out.ensure(SLOT_BYTES);
  out.view.setUint16(out.length, slot, true);
  out.view.setUint8(out.length + 2, state);
  out.length += SLOT_BYTES;
}

/** Begins the detail of a wide session in `out`. */
export function describeWideSlots(
  response: OpResponse,
  out: GrowingBytes,
  pending: SlotSet,
  sinceIntactMs: number,
): void {
  addBits(out, pending);
  response.sections |= Section.queue;
  response.queueLength = pending.bytes.length;
  response.retryAfterMs = Math.min(SINCE_INTACT_MS_MAX, Math.ceil(sinceIntactMs));
}

/** Reads the slots that the home lists one by one. @throws ProtocolError */
export function readSessionSlots(response: OpResponse): SessionSlot[] {
  const { sections, detailBytes, detailAt, detailLength } = response;
  const bitBytes = sections & Section.queue ? response.queueLength : 0;
  const length = sections & Section.detail ? detailLength - bitBytes : 0;
  if (length % SLOT_BYTES !== 0) throw new ProtocolError(`a list of slots cannot have ${length} bytes`);
  const slots: SessionSlot[] = [];
  for (let at = detailAt + bitBytes; at < detailAt + bitBytes + length; at += SLOT_BYTES) {
    const state = detailBytes[at + 2];
    if (state > SlotState.active) throw new ProtocolError(`invalid slot state ${state} at ${at}`);
    slots.push({ slot: detailBytes[at] | (detailBytes[at + 1] << 8), state });
  }
  return slots;
}

/** Reads the other slots from a successful response of the home. undefined: the session is narrow. */
export function readWideSlots(response: OpResponse): WideSlots | undefined {
  const { sections, detailBytes, detailAt, queueLength, retryAfterMs } = response;
  if ((sections & Section.queue) === 0) return undefined;
  const bits = detailBytes.subarray(detailAt, detailAt + queueLength);
  if (Buffer.compare(bits, lastPending.bytes) !== 0) lastPending = new SlotSet(new Uint8Array(bits));
  return { pending: lastPending, sinceIntactMs: retryAfterMs };
}

/** Makes `response` the one of a term. It is valid until the next call. */
export function describeCoverage(response: OpResponse, { slots, locks }: Coverage): void {
  coverage.reset();
  coverage.ensure(1);
  coverage.bytes[coverage.length++] = slots === undefined ? 1 : 0;
  if (slots !== undefined) addBits(coverage, slots);
  response.status = 200;
  response.code = 0;
  response.sections = Section.queue | Section.detail;
  response.queueLength = locks;
  response.retryAfterMs = 0;
  response.detailBytes = coverage.bytes;
  response.detailAt = 0;
  response.detailLength = coverage.length;
}

/** Returns undefined for a response about a single stub. The result is valid as long as the response is. */
export function readCoverage(response: OpResponse): Coverage | undefined {
  const { code, sections, detailBytes, detailAt, detailLength, queueLength: locks } = response;
  if (code !== 0 || (sections & Section.detail) === 0) return undefined;
  const bits = detailBytes.subarray(detailAt + 1, detailAt + detailLength);
  return { slots: detailBytes[detailAt] === 0 ? new SlotSet(bits) : undefined, locks };
}

function addBits(out: GrowingBytes, { bytes }: SlotSet): void {
  out.ensure(bytes.length);
  out.bytes.set(bytes, out.length);
  out.length += bytes.length;
}
