/** The kinds of callers that the simulation and the soak test draw. */
import type { Random } from '../../../../harness/random.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { JSON_OPS, SOCKET_OPS } from '../../../../src/protocol/json/fields.ts';
import { type PolledRoute, POLLED_ROUTES } from './routes.ts';

/** With `http`, the ops that fit into a batch travel in one. */
export type Transport = 'binary' | 'json' | 'http';
/** With `single`, each op is an HTTP request of its own. */
export type FloodTransport = Transport | 'single';

const ON_SOCKETS = [...SOCKET_OPS.keys(), 'ping', 'cancel'];
/** The ops that each transport has, by their names in the JSON protocol or else in the metrics, and the polled routes. */
export const OPS_OF: Readonly<Record<FloodTransport, readonly string[]>> = {
  binary: ON_SOCKETS.filter((op) => op !== 'unwatch'),
  json: [...ON_SOCKETS, 'list'],
  http: [...JSON_OPS.keys()],
  single: [
    ...JSON_OPS.keys(),
    'session.get',
    'force',
    'job.get',
    'job.reset',
    'job.skip',
    'list',
    'wait.cancel',
    ...POLLED_ROUTES,
  ],
};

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

/** Each flood, with the op that it is about. kinds.compute.test.ts checks that no op is missing. */
const FLOODS = {
  acquire: 'acquire',
  'acquire and release': 'release',
  'acquire, finally release': 'release',
  permit: 'acquire',
  wait: 'acquire',
  'wait and cancel': 'cancel',
  'wait and cancel as an admin': 'wait.cancel',
  get: 'get',
  list: 'list',
  'list by an owner without locks': 'list',
  verify: 'verify',
  watch: 'watch',
  'watch and unwatch': 'unwatch',
  force: 'force',
  ping: 'ping',
  'adopt permits of one semaphore': 'adopt',
  'job.get': 'job.get',
  'job.reset': 'job.reset',
  'job.skip': 'job.skip',
  'session.open': 'session.open',
  'session.get': 'session.get',
  'session.keepalive': 'session.keepalive',
  'session.end': 'session.end',
  'new sessions of 4 locks': 'acquire',
  'new sessions of 40 locks': 'acquire',
  'new sessions of 2,000 locks': 'acquire',
  renew: 'renew',
  'renew many': 'renew',
  'mostly unknown renew': 'renew',
  'mostly unknown release': 'release',
  'unknown renew': 'renew',
  'unknown release': 'release',
  'unknown downgrade': 'downgrade',
  'unknown session.keepalive': 'session.keepalive',
  'unknown session.end': 'session.end',
  ...(Object.fromEntries(POLLED_ROUTES.map((id) => [id, id])) as Record<PolledRoute, string>),
} as const;
const FLOOD_OPS = Object.keys(FLOODS) as (keyof typeof FLOODS)[];

export interface FloodKind {
  readonly transport: FloodTransport;
  readonly op: keyof typeof FLOODS;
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
  const transport = random.pick(
    (['binary', 'json', 'http', 'single'] as const).filter(
      (one) => OPS_OF[one].includes(FLOODS[op]) && !(one === 'http' && op === 'wait'),
    ),
  );
  return {
    transport,
    op,
    connections: drawSize(random, connectionsMax),
    frameOps: transport === 'single' ? 1 : drawSize(random, transport === 'http' ? LIMITS.batchOpsMax : 256),
    isOpenLoop: (transport === 'binary' || transport === 'json') && random.chance(0.5),
    backsOff: random.chance(0.3),
  };
}
