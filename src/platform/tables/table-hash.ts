/**
 * A fast hash for tables in memory. Its key is random in each thread, so that a client can't choose strings
 * that collide. No result may depend on a hash or on the order of such a table.
 */
import { randomInt } from 'node:crypto';
import { partialWord } from '../byte-ranges.ts';

const [SEED, FACTOR, SECOND_FACTOR] = Array.from({ length: 3 }, () => randomInt(2 ** 32) | 1);

/** Returns a signed 32-bit integer. */
export function tableHash(view: DataView, from: number, length: number): number {
  const end = from + length;
  let hash = SEED;
  let at = from;
  for (; at + 4 <= end; at += 4) hash = mix(hash ^ view.getInt32(at, true));
  return mix(hash ^ partialWord(view, at, end));
}

function mix(word: number): number {
  const product = Math.imul(word, FACTOR);
  return Math.imul(product ^ (product >>> 16), SECOND_FACTOR);
}
