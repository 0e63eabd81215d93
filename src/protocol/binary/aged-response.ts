/**
 * Answers to cached reads: the state of a lock as it was up to `ageMs` ago. Their
 * last section is `aged` (response.ts).
 */
import {
  OpResponse,
  RESPONSE_HEAD_BYTES,
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
  endResponse,
  entryExpiresAt,
  readResponse,
  readDelay,
  readClaimEntry,
  Section,
  STATE_HEAD_BYTES,
} from './response.ts';
import type { ByteSource, GrowingBytes } from '../bytes.ts';

const AGED_BYTES = 8;

const response = new OpResponse();

/** How old the state in the answer may be, in ms. undefined: it was true when the request was handled. */
export function readAge({ sections, detailBytes, detailAt, detailLength }: OpResponse): number | undefined {
  if ((sections & Section.state) === 0 || (sections & Section.detail) === 0) return undefined;
  if (detailLength !== AGED_BYTES) return undefined;
  return new DataView(detailBytes.buffer, detailBytes.byteOffset).getUint32(detailAt + 4, true);
}

/** Appends the age after the last place of the state that began at `start`, and ends the answer. */
export function endAged(out: GrowingBytes, start: number, delayLeftMs: number, ageMs: number): void {
  out.ensure(4 + AGED_BYTES);
  const { view, length } = out;
  view.setUint8(start + RESPONSE_HEAD_BYTES - 1, Section.state | Section.detail);
  view.setUint32(length, AGED_BYTES, true);
  view.setUint32(length + 4, delayLeftMs, true);
  view.setUint32(length + 8, ageMs, true);
  out.length += 4 + AGED_BYTES;
  endResponse(out, start);
}

/**
 * Appends the state at `at` in `source` as the answer to request `id`, with the times
 * that are left `ageMs` later. Returns false, and appends nothing, if the time of a
 * holder is over by then: the lock may be free.
 *
 * @throws ProtocolError if the bytes are not the state of a lock
 */
export function appendAged(
  out: GrowingBytes,
  source: ByteSource,
  at: number,
  id: number,
  ageMs: number,
): boolean {
  readResponse(source, at, response);
  if (response.sections !== Section.state && response.sections !== (Section.state | Section.detail))
    return false;
  const delayLeftMs = Math.max(0, readDelay(response) - ageMs);
  const { holderCount, entriesAt } = response;
  const start = out.length;
  let end = entriesAt;
  for (let i = 0; i < holderCount; i++) {
    end = readClaimEntry(source, end, source.length, response);
    if (response.expiresInMs <= ageMs) return false;
  }
  out.ensure(end - at);
  out.bytes.set(source.bytes.subarray(at, end), start);
  out.length = start + end - at;
  out.view.setUint32(start + RESPONSE_ID_AT, id, true);
  // A state that was written for watchers has the status of an event.
  out.view.setUint16(start + RESPONSE_STATUS_AT, 200, true);
  let place = start + RESPONSE_HEAD_BYTES + STATE_HEAD_BYTES;
  for (let i = 0; i < holderCount; i++) {
    const time = entryExpiresAt(place);
    out.view.setUint32(time, out.view.getUint32(time, true) - ageMs, true);
    place = readClaimEntry(out, place, out.length, response);
  }
  endAged(out, start, delayLeftMs, ageMs);
  return true;
}
