/** The users of the soak test: real clients that hold locks, sessions and semaphores, wait, and read the cache. */
import { setMaxListeners } from 'node:events';
import { http } from '../../../src/client/http-link.ts';
import { Holdfast, type Lock } from '../../../src/client/index.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { Random } from '../../../harness/random.ts';
import type { Deployment } from './deployment.ts';
import { type History, type Kind, TTL_MS } from './history.ts';
import { NAMESPACES, type Principal, PRINCIPALS } from './secrets.ts';

const PERMITS = 3;
const WAIT_MS = 20_000;
const SESSION_LOCKS = 4;
/** Long enough for several renewals and events. */
const HOLD_MS_MAX = 1.5 * TTL_MS;

/** One client, and the tasks that share it. */
class User {
  private readonly client: Holdfast;
  private readonly name: string;
  private readonly namespace: string;
  private readonly history: History;
  private readonly stopped: AbortSignal;

  constructor(client: Holdfast, name: string, principal: Principal, history: History, stopped: AbortSignal) {
    this.client = client;
    this.name = name;
    this.namespace = NAMESPACES[principal];
    this.history = history;
    this.stopped = stopped;
  }

  async run(random: Random): Promise<void> {
    const { client } = this;
    const tasks: Record<Kind, (random: Random) => Promise<unknown>> = {
      quick: (own) => this.hold('quick', 0, () => client.tryAcquire(`quick/${own.below(2_000)}`)),
      wait: (own) =>
        this.hold('wait', own.below(100), () =>
          client.tryAcquire(`wait/${own.below(2)}`, { waitMs: WAIT_MS }),
        ),
      semaphore: (own) =>
        this.hold('semaphore', own.below(500), () =>
          client.semaphore('pool', PERMITS).tryAcquire({ waitMs: WAIT_MS }),
        ),
      long: (own) =>
        this.hold('long', own.below(HOLD_MS_MAX), () => client.tryAcquire(`long/${own.below(20)}`)),
      session: (own) => this.session(own),
    };
    const twice = Object.entries(tasks).flatMap((task) => [task, task]);
    await Promise.all(
      twice.map(async ([kind, task], i) => {
        const own = random.fork(`task ${i}`);
        for (; !this.stopped.aborted; await pause(own.below(100))) await this.call(kind, () => task(own));
      }),
    );
    await client.close();
  }

  private async session(random: Random): Promise<void> {
    const session = await this.client.session();
    const holdMs = random.below(HOLD_MS_MAX);
    const names = Array.from({ length: SESSION_LOCKS }, () => `long/${random.below(60)}`);
    // The end of the session releases its locks.
    const keep = async (): Promise<void> => {};
    await Promise.all(
      names.map((name) => this.hold('session', holdMs, () => session.tryAcquire(name), keep)),
    );
    await session.end();
  }

  private async hold(
    kind: Kind,
    holdMs: number,
    acquire: () => Promise<Lock | null>,
    release = (lock: Lock): Promise<void> => lock.release(),
  ): Promise<void> {
    const askedAt = performance.now();
    const lock = await this.call(kind, acquire);
    if (!lock) return;
    const grantedAt = performance.now();
    await pauseUntil(holdMs, [this.stopped, lock.signal]);
    this.history.claims.push({
      kind,
      name: `${this.namespace} ${lock.name}`,
      client: this.name,
      fencingToken: lock.fencingToken,
      ...(kind === 'semaphore' && { limit: PERMITS }),
      askedAt,
      grantedAt,
      believedUntil: performance.now(),
    });
    // A lost lock rejects with the reason.
    await this.call(`${kind} ${lock.name}`, async () => (lock.assertHeld(), release(lock)));
  }

  /** Records a failure instead of throwing it. */
  private async call<T>(what: string, work: () => Promise<T>): Promise<T | undefined> {
    const from = performance.now();
    try {
      return await work();
    } catch (error) {
      const { code, reason, message } = error as { code?: string; reason?: string; message: string };
      const to = performance.now();
      this.history.failures.push({ client: this.name, what, code: reason ?? code, message, from, to });
      return undefined;
    }
  }
}

function pauseUntil(ms: number, signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      for (const signal of signals) signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, signals.some(({ aborted }) => aborted) ? 0 : ms);
    for (const signal of signals) signal.addEventListener('abort', end);
  });
}

export class Clients {
  private readonly stopping = new AbortController();
  private readonly running: Promise<void>[] = [];

  /** Starts a client for each principal and process. Those that prefer the last process use HTTP. */
  constructor(deployment: Deployment, history: History, random: Random) {
    const { urls, secrets } = deployment;
    const { signal } = this.stopping;
    setMaxListeners(0, signal);
    for (const principal of PRINCIPALS) {
      for (const i of urls.keys()) {
        const name = `${principal}-${i}`;
        const client = new Holdfast({
          url: [...urls.slice(i), ...urls.slice(0, i)],
          apiKey: () => secrets.keys[principal].key,
          owner: name,
          ttlMs: TTL_MS,
          timeoutMs: TTL_MS,
          ...(i === urls.length - 1 && { transport: http }),
        });
        this.running.push(new User(client, name, principal, history, signal).run(random.fork(name)));
      }
    }
    this.running.push(this.readCache(deployment, history, random.fork('reader')));
  }

  /** Resolves when every lock is released and every client is closed. */
  async stop(): Promise<void> {
    this.stopping.abort();
    await Promise.all(this.running);
  }

  /** The clients have no cached reads. Requests to a process that is away fail, and don't count. */
  private async readCache({ urls, secrets }: Deployment, history: History, random: Random): Promise<void> {
    for (; !this.stopping.signal.aborted; await pause(50)) {
      const url = `${random.pick(urls)}/v1/locks/wait%2F${random.below(2)}?consistency=cached`;
      const headers = { authorization: `Bearer ${secrets.keys.shop.key}` };
      const response = await fetch(url, { headers, signal: AbortSignal.timeout(2_000) }).catch(() => {});
      const state = (await response?.json().catch(() => {})) as { ageMs?: number } | undefined;
      if (state?.ageMs !== undefined) history.cachedReads++;
    }
  }
}
