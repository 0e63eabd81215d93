/**
 * Creates lock tokens and session ids: 22 characters with 6 random bits each.
 *
 * Serverless platforms start many instances from one memory snapshot. If two sent the same token, the service would
 * take the second acquire for a retry, and both would hold the lock. So a pool serves only the code that is running
 * or ready to run. Each refill doubles it, because the call for random bytes is most of the cost.
 */
const LENGTH = 22;
/** 8 tokens: 3 bytes give 4 characters. */
const POOL_WORDS_MIN = (8 * LENGTH * 3) / 16;
const POOL_WORDS_MAX = 32 * POOL_WORDS_MIN;

let pool = '';
let used = 0;
let words = 0;

/** Returns a token that is unique and can't be guessed. */
export function makeToken(): string {
  if (used === pool.length) fill();
  used += LENGTH;
  return pool.slice(used - LENGTH, used);
}

function fill(): void {
  // Fake timers may replace `queueMicrotask`.
  if (words === 0) void Promise.resolve().then(discard);
  words = Math.min(POOL_WORDS_MAX, 2 * words || POOL_WORDS_MIN);
  const random = crypto.getRandomValues(new Uint32Array(words));
  // OpenSSL keeps its generator in the process, so a snapshot copies that too. The copies' clocks differ.
  const moment = (performance.now() * 1e6) ^ Date.now();
  for (let i = 0; i < words; i++) random[i] ^= moment;
  // Unlike `...bytes`, `apply` allocates no iterator result per byte.
  const text = String.fromCharCode.apply(undefined, new Uint8Array(random.buffer) as unknown as number[]);
  pool = btoa(text).replaceAll('+', '-').replaceAll('/', '_');
  used = 0;
}

function discard(): void {
  pool = '';
  used = words = 0;
}
