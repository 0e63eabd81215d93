/**
 * The fields that most ops don't have, as op records (worker/channel/op-record.ts) and forwards
 * (cluster/peers/forward.ts) carry them.
 *
 *   optional := options context                    options as in options.ts; little-endian
 *   context  := origin:u32 attempt:u32 sessionLength:u8 principalLength:u8 batchLength:u8
 *
 * The strings are stored separately, in the order session, principal, batch. An op record pads `options`
 * to its maximum size, so that it can find these fields from its end.
 */
import type { Op } from '../../platform/op.ts';
import { OPTIONS_BYTES_MAX, readOptions, writeOptions } from './options.ts';

/** Byte offsets in the context. */
export const ContextField = { ATTEMPT: 4, SESSION_LENGTH: 8, PRINCIPAL_LENGTH: 9, BATCH_LENGTH: 10 } as const;
const { ATTEMPT, SESSION_LENGTH, PRINCIPAL_LENGTH, BATCH_LENGTH } = ContextField;

export const CONTEXT_BYTES = 11;
/** The size in an op record, and the maximum size in a forward. */
export const OPTIONAL_FIELDS_BYTES = OPTIONS_BYTES_MAX + CONTEXT_BYTES;

/** Writes the optional fields of an op record. */
export function writeOptionalFields(view: DataView, at: number, op: Op): void {
  writeOptions(view, at, op);
  writeContext(view, at + OPTIONS_BYTES_MAX, op);
}

/** Reads the optional fields of an op record whose strings begin at `stringsAt`. */
export function readOptionalFields(view: DataView, at: number, stringsAt: number, op: Op): void {
  readOptions(view, at, at + OPTIONS_BYTES_MAX, op);
  readContext(view, at + OPTIONS_BYTES_MAX, stringsAt, op);
}

export function writeContext(view: DataView, at: number, op: Op): void {
  view.setUint32(at, op.origin, true);
  view.setUint32(at + ATTEMPT, op.attempt, true);
  view.setUint8(at + SESSION_LENGTH, op.sessionLength);
  view.setUint8(at + PRINCIPAL_LENGTH, op.principalLength);
  view.setUint8(at + BATCH_LENGTH, op.batchLength);
}

/** Reads the context of an op whose strings begin at `stringsAt`. Returns the end of the strings. */
export function readContext(view: DataView, at: number, stringsAt: number, op: Op): number {
  op.origin = view.getUint32(at, true);
  op.attempt = view.getUint32(at + ATTEMPT, true);
  op.sessionLength = view.getUint8(at + SESSION_LENGTH);
  op.principalLength = view.getUint8(at + PRINCIPAL_LENGTH);
  op.batchLength = view.getUint8(at + BATCH_LENGTH);
  op.sessionAt = stringsAt;
  op.principalAt = op.sessionAt + op.sessionLength;
  op.batchAt = op.principalAt + op.principalLength;
  return op.batchAt + op.batchLength;
}
