/**
 * The firing that an op names, as op records and forwards carry it. Only an op with `OpFlag.firing` has it.
 *
 *   firing := keepMs:u32 keyLength:u16 key           little-endian
 */
import { copyWords, viewOf } from '../../platform/byte-ranges.ts';
import type { Op } from '../../platform/op.ts';

export const FIRING_HEAD_BYTES = 6;

/** Writes the firing at `at`, where the caller has reserved space. Returns its end. */
export function writeFiring(view: DataView, at: number, op: Op): number {
  view.setUint32(at, op.keepMs, true);
  view.setUint16(at + 4, op.firingLength, true);
  return copyWords(viewOf(op.bytes), op.firingAt, op.firingLength, view, at + FIRING_HEAD_BYTES);
}

/** Reads the firing at `at`, without validating it. Returns its end. */
export function readFiring(view: DataView, at: number, op: Op): number {
  op.setFiring(at + FIRING_HEAD_BYTES, view.getUint16(at + 4, true), view.getUint32(at, true));
  return op.firingAt + op.firingLength;
}
