/**
 * The acquire options (acquire-options.ts) as public requests and forwards carry them.
 *
 *   options   := mode:u8 limit:u16 waitMs:u32 lockDelayMs:u32 extension?      little-endian
 *   extension := count:u8 value:u32*
 *
 * The fixed part is released and cannot grow. The extension holds all options that are declared after
 * those four, up to the last one that is not 0, and the top bit of `mode` is set when it is present. A version
 * rejects an option that it doesn't know, so a new one needs the upgrade gate.
 */
import type { Op } from '../../platform/op.ts';
import { ACQUIRE_OPTIONS } from '../acquire-options.ts';

const FIXED_OPTIONS = 4;
const EXTENDED = ACQUIRE_OPTIONS.slice(FIXED_OPTIONS).map(({ name }) => name);
const HAS_EXTENSION = 0x80;

/** Byte offsets of the fixed options. */
export const OptionField = { MODE: 0, LIMIT: 1, WAIT: 3, LOCK_DELAY: 7 } as const;
const { LIMIT, WAIT, LOCK_DELAY } = OptionField;

export const OPTIONS_BYTES_MIN = 11;
export const OPTIONS_BYTES_MAX = OPTIONS_BYTES_MIN + extensionBytes(EXTENDED.length);

function extensionBytes(count: number): number {
  return count === 0 ? 0 : 1 + 4 * count;
}

function extensionCount(op: Op): number {
  let count = EXTENDED.length;
  while (count > 0 && op[EXTENDED[count - 1]] === 0) count--;
  return count;
}

export function hasExtension(view: DataView, start: number): boolean {
  return (view.getUint8(start) & HAS_EXTENSION) !== 0;
}

/** The number of bytes that `writeOptions` writes for `op`. */
export function optionsBytes(op: Op): number {
  return OPTIONS_BYTES_MIN + extensionBytes(extensionCount(op));
}

/** Writes the options at `start`, where the caller has reserved space. Returns their end. */
export function writeOptions(view: DataView, start: number, op: Op): number {
  view.setUint8(start, op.mode);
  view.setUint16(start + LIMIT, op.limit, true);
  view.setUint32(start + WAIT, op.waitMs, true);
  view.setUint32(start + LOCK_DELAY, op.lockDelayMs, true);
  let at = start + OPTIONS_BYTES_MIN;
  const count = op.hasOptions ? extensionCount(op) : 0;
  if (count === 0) return at;
  view.setUint8(start, op.mode | HAS_EXTENSION);
  view.setUint8(at++, count);
  for (let i = 0; i < count; i++, at += 4) view.setUint32(at, op[EXTENDED[i]], true);
  return at;
}

/**
 * Reads the options at `start`, without validating their values. Returns their end, or -1 if they extend
 * past `end` or include an option that this version doesn't know.
 */
export function readOptions(view: DataView, start: number, end: number, op: Op): number {
  if (start + OPTIONS_BYTES_MIN > end) return -1;
  op.clearOptions();
  op.mode = view.getUint8(start);
  op.limit = view.getUint16(start + LIMIT, true);
  op.waitMs = view.getUint32(start + WAIT, true);
  op.lockDelayMs = view.getUint32(start + LOCK_DELAY, true);
  let at = start + OPTIONS_BYTES_MIN;
  if (!hasExtension(view, start)) return at;
  op.mode &= ~HAS_EXTENSION;
  const count = at < end ? view.getUint8(at++) : 0;
  if (count === 0 || count > EXTENDED.length || at + 4 * count > end) return -1;
  for (let i = 0; i < count; i++, at += 4) op[EXTENDED[i]] = view.getUint32(at, true);
  return at;
}
