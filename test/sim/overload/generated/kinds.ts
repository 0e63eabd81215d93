/** The kinds of callers that the simulation and the soak test draw. */
import type { Random } from '../../../../harness/random.ts';

export type Transport = 'binary' | 'json' | 'http';

/** An application that does nothing wrong. */
export interface ApplicationKind {
  readonly transport: Transport;
  /** How it holds its locks. A `session` with more than about 16 locks is wide; `sessions` have four each. */
  readonly holds: 'locks' | 'permits' | 'session' | 'sessions';
  readonly locks: number;
  readonly ttlMs: number;
  /** Tasks on the same connection that keep waiting for one of its locks. */
  readonly waiters: number;
  /** Acquires of new names per second, each followed by its release. Thousands are a bulk job. */
  readonly jobRate: number;
  /** The most new work that it sends per second, including retries. WORK_RATE_MAX if not set. */
  readonly workRate?: number;
}

const FLOOD_OPS = [
  'acquire',
  'acquire and release',
  'acquire, finally release',
  'permit',
  'wait',
  'get',
  'verify',
  'watch',
  'force',
  'session.open',
  'session.get',
  'session.keepalive',
  'renew',
  'renew many',
  'mostly unknown renew',
  'mostly unknown release',
  'unknown renew',
  'unknown release',
  'unknown downgrade',
  'unknown session.keepalive',
  'unknown session.end',
] as const;

export interface FloodKind {
  readonly transport: Transport;
  readonly op: (typeof FLOOD_OPS)[number];
  readonly connections: number;
  readonly frameOps: number;
  /** Whether it sends without waiting for responses. Otherwise each connection has one open frame. */
  readonly isOpenLoop: boolean;
  readonly backsOff: boolean;
}

/** From 1 to `max`. Each order of magnitude is equally likely, and both ends are frequent. */
function drawSize(random: Random, max: number): number {
  return Math.min(max, Math.ceil(max ** random.between(-0.1, 1.3)));
}

export function drawApplication(random: Random, locksMax = 20_000, jobRateMax = 5_000): ApplicationKind {
  const holds = random.pick(['locks', 'locks', 'permits', 'session', 'sessions'] as const);
  const isLeader = random.chance(0.25);
  return {
    transport: random.pick(['binary', 'json', 'http']),
    holds,
    // The keep-alive of a narrow session takes an op for each of its slots, and an acquire takes three.
    locks: isLeader ? 1 : drawSize(random, holds === 'sessions' ? locksMax / 10 : locksMax),
    ttlMs: random.pick([10_000, 10_000, 15_000]),
    waiters: random.pick([0, 0, 3]),
    jobRate: isLeader ? jobRateMax : random.pick([0, 10]),
  };
}

export function drawFlood(random: Random, connectionsMax = 2_000): FloodKind {
  const op = random.pick(FLOOD_OPS);
  const transport = random.pick([
    'binary',
    'binary',
    'json',
    op === 'watch' || op === 'force' ? 'json' : 'http',
  ] as const);
  const hasFrames = transport !== 'http' || !(op === 'wait' || op.includes('session'));
  return {
    transport,
    op,
    connections: drawSize(random, connectionsMax),
    frameOps: hasFrames ? drawSize(random, 256) : 1,
    isOpenLoop: transport !== 'http' && random.chance(0.5),
    backsOff: random.chance(0.3),
  };
}
