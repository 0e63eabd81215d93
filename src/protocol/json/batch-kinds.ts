/**
 * Finds the kinds of a batch's ops without parsing it, which is all that admission needs. It allocates nothing per op.
 * The result is exact for every valid batch. Any other is rejected when it is parsed, so its kinds don't matter.
 */
import { LIMITS } from '../../platform/limits.ts';
import { JSON_OPS } from './fields.ts';

const [QUOTE, BACKSLASH, COLON, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"\\:[]{}');
/** Within the body's object, and within an item of its `ops`. */
const [BODY_DEPTH, ITEM_DEPTH] = [1, 3];
const OP_NAMES = [...JSON_OPS.keys()];
const OP_KINDS = [...JSON_OPS.values()];

/** The string that was read last: the bytes between its quotes. */
const last = { from: 0, to: 0, hasEscape: false };

/** One kind for each item, 0 if it is unknown. Of a batch with too many items, one more than is allowed. */
export function kindsOfBatch(json: Buffer): number[] {
  try {
    return scanKinds(json);
  } catch (error) {
    if (error instanceof SyntaxError) return [];
    throw error;
  }
}

function scanKinds(json: Buffer): number[] {
  const kinds: number[] = [];
  let depth = 0;
  let isInOps = false;
  let expectsName = false;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) {
      at = readString(json, at + 1);
      if (expectsName) kinds[kinds.length - 1] = lastKind(json);
      expectsName = false;
    } else if (byte === COLON) {
      expectsName = isInOps && depth === ITEM_DEPTH && kinds.length > 0 && isLast(json, 'op');
      if (depth !== BODY_DEPTH) continue;
      isInOps = isLast(json, 'ops');
      // Of two fields with the same name, JSON.parse keeps the later one.
      if (isInOps) kinds.length = 0;
    } else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) {
      if (++depth === ITEM_DEPTH && isInOps && kinds.length <= LIMITS.batchOpsMax) kinds.push(0);
    } else if (byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) depth--;
  }
  return kinds;
}

/** Returns the position of the closing quote. */
function readString(json: Buffer, from: number): number {
  let at = from;
  last.hasEscape = false;
  for (; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) break;
    if (byte !== BACKSLASH) continue;
    last.hasEscape = true;
    at++;
  }
  last.from = from;
  return (last.to = at);
}

function isLast(json: Buffer, text: string): boolean {
  const { from, to, hasEscape } = last;
  if (hasEscape) return decodeLast(json) === text;
  if (to - from !== text.length) return false;
  for (let i = 0; i < text.length; i++) if (json[from + i] !== text.charCodeAt(i)) return false;
  return true;
}

function lastKind(json: Buffer): number {
  if (last.hasEscape) return JSON_OPS.get(decodeLast(json)) ?? 0;
  for (let i = 0; i < OP_NAMES.length; i++) if (isLast(json, OP_NAMES[i])) return OP_KINDS[i];
  return 0;
}

/** Longer than any name of a field or op, even if all its characters are escaped. */
const ESCAPED_BYTES_MAX = 256;

/** @throws SyntaxError */
function decodeLast(json: Buffer): string {
  const { from, to } = last;
  if (to - from > ESCAPED_BYTES_MAX) return '';
  return JSON.parse(json.toString('latin1', from - 1, to + 1)) as string;
}
