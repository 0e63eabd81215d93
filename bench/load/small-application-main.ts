/** The process of `SmallApplication`. It keeps some locks held, and acquires and releases new names. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Holdfast, HoldfastError, type Lock } from '../../src/client/index.ts';
import { quantile } from '../../loadtest/results/statistics.ts';

export interface ApplicationSettings {
  /** Each entry gets one client. A client with a list of URLs can change servers. */
  readonly urls: readonly (string | readonly string[])[];
  readonly apiKey?: string | undefined;
}

export interface ApplicationFigures {
  /** The count and the times include acquires that failed. */
  readonly acquires: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly slowestMs: number;
  /** Failed acquires and releases, by error code. */
  readonly errors: Readonly<Record<string, number>>;
  /** Held locks that their client gave up. Each is replaced by a new one. */
  readonly lost: number;
}

const HELD_LOCKS = 300;
const TTL_MS = 10_000;
const RENEWAL_PERIOD_MS = TTL_MS / 3;
const ACQUIRES_PER_SECOND = 50;

/** What happens between two requests for figures. */
class Period {
  lost = 0;
  private readonly calls: Promise<void>[] = [];
  private readonly acquireMs: number[] = [];
  private readonly errors: Record<string, number> = {};

  acquireAndRelease(client: Holdfast): void {
    const from = performance.now();
    const acquired = acquire(client).finally(() => this.acquireMs.push(performance.now() - from));
    this.calls.push(acquired.then((lock) => lock.release()).catch((error: unknown) => this.count(error)));
  }

  count(error: unknown): void {
    if (!(error instanceof HoldfastError)) throw error;
    this.errors[error.code] = (this.errors[error.code] ?? 0) + 1;
  }

  async figures(): Promise<ApplicationFigures> {
    await Promise.all(this.calls);
    const { acquireMs, errors, lost } = this;
    const [p50Ms, p99Ms, slowestMs] = [0.5, 0.99, 1].map((share) => quantile(acquireMs, share) || 0);
    return { acquires: acquireMs.length, p50Ms, p99Ms, slowestMs, errors, lost };
  }
}

function acquire(client: Holdfast): Promise<Lock> {
  return client.acquire(`small/${randomUUID()}`, { ttlMs: TTL_MS });
}

async function keepHeld(client: Holdfast, first: Lock): Promise<never> {
  for (let lock: Lock | void = first; ;) {
    if (lock) {
      if (!lock.signal.aborted) await once(lock.signal, 'abort');
      period.lost++;
    }
    // Replacements are spread out like the first locks.
    await sleep(Math.random() * RENEWAL_PERIOD_MS);
    lock = await acquire(client).catch((error: unknown) => period.count(error));
  }
}

const { urls, apiKey } = JSON.parse(process.argv[2]) as ApplicationSettings;
const clients = urls.map((url) => new Holdfast({ url, apiKey }));
let period = new Period();
process.on('disconnect', () => process.exit());
process.on('message', () => {
  void period.figures().then((figures) => process.send!(figures));
  period = new Period();
});

// Spread over one renewal period, so that any pause meets locks that are about to be renewed.
await Promise.all(
  Array.from({ length: HELD_LOCKS }, async (_, i) => {
    await sleep((i * RENEWAL_PERIOD_MS) / HELD_LOCKS);
    const client = clients[i % clients.length];
    void keepHeld(client, await acquire(client));
  }),
);
process.send!('ready');
for (let i = 0, dueAt = performance.now(); ; i++) {
  period.acquireAndRelease(clients[i % clients.length]);
  dueAt += 1_000 / ACQUIRES_PER_SECOND;
  await sleep(Math.max(0, dueAt - performance.now()));
}
