/**
 * The locks of a run and the options with which clients acquire them: with or
 * without a wait, the mode, the permits, and the lock delay.
 */
import { PLAIN, type Target } from '../checks/history.ts';
import type { Random } from '../../../harness/random.ts';

/** HOT locks are used by many clients. COOL locks are used by few, so most of their acquires succeed. */
export const HOT = ['alpha', 'order-12345', '{cart}/7', '{cart}/8', 'grüße', 'job:nightly'];
export const COOL = Array.from({ length: 16 }, (_, i) => `cool/${i}`);
/**
 * Locks that several clients may hold at once: for readers and writers, and
 * semaphores with the limit in their name.
 */
export const CROWDS = ['rw/1', 'rw/2', 'places/2', 'places/3'];
/** Locks for sessions, in many slots. */
export const OF_SESSIONS = [
  ...Array.from({ length: 8 }, (_, i) => `part/${i}`),
  'order-12345',
  'job:nightly',
];
export const NAMES = [...new Set([...HOT, ...COOL, ...CROWDS, ...OF_SESSIONS])];
/** Locks whose claims are sometimes ended by force. */
export const FORCED = ['grüße', 'rw/2', 'places/3'];

const WAITS_MS = [200, 800, 2_500, 5_000, 12_000];
const LOCK_DELAYS_MS = [100, 400, 1_000];

/** The longest wait of any client. */
export const WAIT_MS_MAX = Math.max(...WAITS_MS);

/** `waits`: the share of claims that wait. */
export function targetsFor(name: string, waits: number): (random: Random) => Target {
  const isCrowd = CROWDS.includes(name);
  if (waits === 0 && !isCrowd) return () => PLAIN;
  return (random) => {
    const waitMs = random.chance(waits) ? random.pick(WAITS_MS) : 0;
    if (!isCrowd) return { ...PLAIN, waitMs };
    const lockDelayMs = random.chance(0.1) ? random.pick(LOCK_DELAYS_MS) : 0;
    // Sometimes a client uses another mode than all others.
    const isOdd = random.chance(0.03);
    if (name.startsWith('places/') === isOdd)
      return { ...PLAIN, mode: random.chance(0.35) ? 'exclusive' : 'shared', waitMs, lockDelayMs };
    const limit = Number(name.slice(-1));
    const permits = random.chance(0.4) ? 1 + random.below(limit) : 1;
    return { ...PLAIN, mode: 'semaphore', limit, permits, waitMs, lockDelayMs };
  };
}
