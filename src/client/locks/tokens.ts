/**
 * Creates lock tokens and session ids: 22 characters with 6 random bits each. They are
 * made in bulk, because a call for a few random bytes costs as much as a call for
 * thousands.
 */
const LENGTH = 22;
/** 256 tokens: 3 bytes give 4 characters. */
const POOL_BYTES = (256 * LENGTH * 3) / 4;

let pool = '';
let used = 0;

/** Returns a token that is unique and can't be guessed. */
export function makeToken(): string {
  if (used === pool.length) {
    const random = crypto.getRandomValues(new Uint8Array(POOL_BYTES));
    // Unlike `...random`, `apply` allocates no iterator result per byte.
    const text = String.fromCharCode.apply(undefined, random as unknown as number[]);
    pool = btoa(text).replaceAll('+', '-').replaceAll('/', '_');
    used = 0;
  }
  used += LENGTH;
  return pool.slice(used - LENGTH, used);
}
