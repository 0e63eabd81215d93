/** Clients outside the home region that hold locks and sessions, and wait in a queue, while a fault happens. */
import type { Holdfast } from '../../../src/client/index.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { type Figure, fresh } from './scenario.ts';
import type { RegionalService } from './service.ts';

const REGIONS = ['us-west', 'eu-west'] as const;
const LOCKS_PER_KIND = 100;
const SESSIONS_PER_KIND = 6;
/** This many locks make a session wide, and its keep-alives take three round trips instead of two. */
const WIDE_SESSION_LOCKS = 20;
const WAITERS = 4;
/** Longer than the way from any region to the owner, so that the waiters arrive in order. */
const WAITER_GAP_MS = 650;
const WAIT_MS = 120_000;

/** Rejects if the client or the service has lost what was held. */
type Release = () => Promise<void>;

interface Kind {
  readonly what: string;
  readonly count: number;
  readonly ttlMs: number;
  take(client: Holdfast, name: string, i: number): Promise<Release>;
}

const locks = (ttlMs: number): Kind => ({
  what: `global locks of ${ttlMs / 1_000} s`,
  count: LOCKS_PER_KIND,
  ttlMs,
  take: (client, name) => holdLock(client, name, ttlMs),
});

const sessions = (ttlMs: number, length: number): Kind => ({
  what: `${length > 1 ? 'wide ' : ''}sessions of ${ttlMs / 1_000} s`,
  count: SESSIONS_PER_KIND,
  ttlMs,
  take: async (client, name) => {
    const session = await client.session({ ttlMs });
    const held = await Promise.all(Array.from({ length }, (_, lock) => session.acquire(`${name}-${lock}`)));
    return async () => {
      await Promise.all(held.map((lock) => lock.release()));
      await session.end();
    };
  },
});

const regionalLocks = (ttlMs: number): Kind => ({
  what: `regional locks of ${ttlMs / 1_000} s`,
  count: LOCKS_PER_KIND,
  ttlMs,
  take: (client, name, i) => holdLock(client, `@${REGIONS[i % REGIONS.length]}:${name}`, ttlMs),
});

const KINDS = [
  ...[10_000, 15_000].flatMap((ttlMs) => [
    locks(ttlMs),
    sessions(ttlMs, 1),
    sessions(ttlMs, WIDE_SESSION_LOCKS),
  ]),
  regionalLocks(10_000),
];

export class Holders {
  private readonly clients: readonly Holdfast[];
  /** By kind. */
  private held: Release[][] = [];
  private endQueue!: () => Promise<number[]>;

  private constructor(service: RegionalService) {
    this.clients = REGIONS.map((region) => service.client(region, { timeoutMs: WAIT_MS }));
  }

  static async begin(service: RegionalService): Promise<Holders> {
    const holders = new Holders(service);
    const held = Promise.all(KINDS.map((kind) => holders.takeAll(kind)));
    [holders.held, holders.endQueue] = await Promise.all([held, holders.queueUp()]);
    return holders;
  }

  /** Call this when the locks are served again. */
  async end(what: string): Promise<Figure[]> {
    const [order, ...lost] = await Promise.all([this.endQueue(), ...this.held.map(countLost)]);
    await Promise.all(this.clients.map((client) => client.close({ releaseLocks: true })));
    const displaced = order.filter((waiter, position) => waiter !== position).length;
    return [
      ...KINDS.map((kind, i) => ({ what: `${what}: lost of ${kind.count} ${kind.what}`, value: lost[i] })),
      { what: `${what}: waiters that lost their position`, value: displaced },
    ].map((figure) => ({ ...figure, unit: '', max: 0 }));
  }

  private clientOf(i: number): Holdfast {
    return this.clients[i % this.clients.length];
  }

  /** Spreads the acquires over the time between two renewals, so that the fault finds some at every point of it. */
  private takeAll(kind: Kind): Promise<Release[]> {
    const prefix = fresh('held');
    return Promise.all(
      Array.from({ length: kind.count }, async (_, i) => {
        await pause((i * kind.ttlMs) / 3 / kind.count);
        return kind.take(this.clientOf(i), `${prefix}${i}`, i);
      }),
    );
  }

  /** Returns a function that releases the lock, and resolves with the order in which the waiters got it. */
  private async queueUp(): Promise<() => Promise<number[]>> {
    const name = fresh('queue');
    const first = await this.clientOf(0).acquire(name, { ttlMs: WAIT_MS });
    const order: number[] = [];
    const waits: Promise<void>[] = [];
    for (let i = 0; i < WAITERS; i++) {
      const wait = this.clientOf(i).using(name, { waitMs: WAIT_MS }, async () => void order.push(i));
      // A failure is thrown when the queue ends.
      wait.catch(() => {});
      waits.push(wait);
      await pause(WAITER_GAP_MS);
    }
    return async () => {
      await Promise.all([first.release(), ...waits]);
      return order;
    };
  }
}

async function holdLock(client: Holdfast, name: string, ttlMs: number): Promise<Release> {
  const lock = await client.acquire(name, { ttlMs });
  return () => lock.release();
}

async function countLost(held: readonly Release[]): Promise<number> {
  const results = await Promise.allSettled(held.map((release) => release()));
  const losses = results.flatMap((result, i) =>
    result.status === 'rejected' ? `holder ${i}: ${String(result.reason)}` : [],
  );
  if (losses.length > 0) process.stderr.write(`  first loss: ${losses[0]}\n`);
  return losses.length;
}
