/** The parts of a key: `[namespace 00] name` for a lock, `[namespace 00] mark id` for a session or stub. */
import { copyWords, skipWordsWithout } from '../platform/byte-ranges.ts';
import { LIMITS } from '../platform/limits.ts';
import { BATCH_KEY } from '../platform/op.ts';

export const STUB_KEY_BYTES_MAX = LIMITS.namespaceBytesMax + 2 + LIMITS.tokenBytesMax;

/** The length of the namespace with its zero byte; 0 for the default namespace, which has no prefix. */
export function prefixLength(view: DataView, keyAt: number, keyLength: number): number {
  // A session of the default namespace, whose id may contain a zero byte.
  if (view.getUint8(keyAt) <= BATCH_KEY) return 0;
  const end = keyAt + Math.min(keyLength, LIMITS.namespaceBytesMax + 1);
  for (let at = skipWordsWithout(0, view, keyAt, end); at < end; at++)
    if (view.getUint8(at) === 0) return at + 1 - keyAt;
  return 0;
}

/** Begins a key at the start of `to`, with the namespace of the given key and `mark`. Returns the id's offset. */
export function beginStubKey(
  view: DataView,
  keyAt: number,
  keyLength: number,
  mark: number,
  to: DataView,
): number {
  const markAt = copyWords(view, keyAt, prefixLength(view, keyAt, keyLength), to, 0);
  to.setUint8(markAt, mark);
  return markAt + 1;
}
