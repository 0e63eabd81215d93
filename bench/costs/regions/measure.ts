/** Measures what clients in several regions see: latencies, pauses, and claims for the safety check. */
import { type Holdfast, HoldfastError, LockHeldError } from '../../../src/client/index.ts';
import type { Held } from '../../../harness/chaos/checker.ts';
import { pause } from '../../../harness/servers/holdfast.ts';

/** Latencies of acquires of free locks, in ms. Each caller has one lock at a time. */
export async function acquireTimes(
  holdfast: Holdfast,
  { prefix, callers, ms }: { readonly prefix: string; readonly callers: number; readonly ms: number },
): Promise<number[]> {
  const times: number[] = [];
  const until = performance.now() + ms;
  const work = async (caller: number): Promise<void> => {
    for (let i = 0; performance.now() < until; i++) {
      const from = performance.now();
      const lock = await holdfast.acquire(`${prefix}${caller}-${i % 64}`, { maxHoldMs: 0 });
      // The first acquire also opens the connection, so it is not counted.
      if (i > 0) times.push(performance.now() - from);
      await lock.release();
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => work(caller)));
  return times;
}

/** Acquires locks continuously with a few sequential callers, and records the time of each grant. */
export class Steady {
  /** When locks were granted, on the clock of `performance.now()`. */
  readonly grants: number[] = [];
  /** The latency of the slowest acquire, in ms. */
  slowestMs = 0;
  readonly errors: string[] = [];
  private readonly over = new AbortController();
  private readonly callers: Promise<void>[];

  constructor(holdfast: Holdfast, prefix: string, callers = 8) {
    this.callers = Array.from({ length: callers }, (_, caller) => this.work(holdfast, `${prefix}${caller}-`));
  }

  async stop(): Promise<void> {
    this.over.abort();
    await Promise.all(this.callers);
  }

  /** The longest time without a grant after `from`, in ms. */
  longestPauseMs(from: number): number {
    const times = [from, ...this.grants.filter((at) => at > from), performance.now()];
    return Math.max(...times.slice(1).map((at, i) => at - times[i]));
  }

  private async work(holdfast: Holdfast, prefix: string): Promise<void> {
    const { signal } = this.over;
    for (let i = 0; !signal.aborted; i++) {
      const from = performance.now();
      try {
        const lock = await holdfast.acquire(`${prefix}${i}`, { maxHoldMs: 0, signal });
        this.grants.push(performance.now());
        this.slowestMs = Math.max(this.slowestMs, performance.now() - from);
        void lock.release().catch(() => {});
      } catch (error) {
        if (!signal.aborted) this.errors.push(String(error));
      }
      await pause(10);
    }
  }
}

/** Clients that compete for a few locks and record their claims for a later safety check. */
export class Rivals {
  readonly held: Held[] = [];
  private isOver = false;
  private readonly clients: Promise<void>[];

  constructor(clients: readonly (readonly [string, Holdfast])[], names: readonly string[]) {
    this.clients = clients.map(([client, holdfast]) => this.work(client, holdfast, names));
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.clients);
  }

  private async work(client: string, holdfast: Holdfast, names: readonly string[]): Promise<void> {
    while (!this.isOver) {
      const name = names[Math.floor(Math.random() * names.length)];
      const askedAt = performance.now();
      try {
        const lock = await holdfast.acquire(name, { ttlMs: 5_000, waitMs: Math.random() < 0.5 ? 0 : 3_000 });
        const grantedAt = performance.now();
        const { fencingToken, signal } = lock;
        let lostAt: number | undefined;
        signal.addEventListener('abort', () => (lostAt = performance.now()));
        await pause(Math.random() * 200);
        const believedUntil = lostAt ?? performance.now();
        this.held.push({ name, client, fencingToken, askedAt, grantedAt, believedUntil });
        await lock.release();
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        await pause(error instanceof LockHeldError ? 20 : 200);
      }
    }
  }
}
