/**
 * Responses to cached reads, which contain the state of a lock as it was up to `ageMs` ago. Their last
 * section is `aged` (response.ts).
 */
import {
  addPermits,
  OpResponse,
  permitsOfEntry,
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

/** Returns the maximum age of the state in ms, or undefined if the state was read from its owner. */
export function readAge({ sections, detailBytes, detailAt, detailLength }: OpResponse): number | undefined {
  if ((sections & Section.state) === 0 || (sections & Section.detail) === 0) return undefined;
  if (detailLength !== AGED_BYTES) return undefined;
  return new DataView(detailBytes.buffer, detailBytes.byteOffset).getUint32(detailAt + 4, true);
}

/** Appends the age after the last entry of the state that began at `start`. */
export function addAge(out: GrowingBytes, start: number, delayLeftMs: number, ageMs: number): void {
  out.ensure(4 + AGED_BYTES);
  const { view, length } = out;
  view.setUint8(start + RESPONSE_HEAD_BYTES - 1, Section.state | Section.detail);
  view.setUint32(length, AGED_BYTES, true);
  view.setUint32(length + 4, delayLeftMs, true);
  view.setUint32(length + 8, ageMs, true);
  out.length += 4 + AGED_BYTES;
}

/**
 * Appends the state at `at` in `source` as the response to request `id`, with `ageMs` subtracted from
 * its remaining times. Returns false, and appends nothing, if a holder's time has run out by then,
 * because the lock may be free.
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
  let entry = start + RESPONSE_HEAD_BYTES + STATE_HEAD_BYTES;
  for (let i = 0; i < holderCount; i++) {
    const time = entryExpiresAt(entry);
    out.view.setUint32(time, out.view.getUint32(time, true) - ageMs, true);
    entry = readClaimEntry(out, entry, out.length, response);
  }
  addAge(out, start, delayLeftMs, ageMs);
  if (response.permitsAt !== 0)
    for (let i = 0; i < holderCount; i++) addPermits(out, permitsOfEntry(source, response, i));
  endResponse(out, start);
  return true;
}
