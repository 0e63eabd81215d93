/**
 * `import { FakeService } from 'holdfast/testing'`: an in-memory service behind the real client, for
 * tests that need no server.
 *
 * @module holdfast/testing
 */
import { badRequest } from '../errors.ts';
import { Holdfast, type HoldfastOptions } from '../holdfast.ts';
import { systemHost } from '../host.ts';
import type { Host } from '../transport/host.ts';
import { NAME_CHARACTERS_MAX, SETTLE_TURNS } from '../limits.ts';
import { checkOptions, integerOf, textOf } from '../options.ts';
import { EXPIRED, NO_REQUEST, SESSION_ENDED } from '../protocol/wire.ts';
import type { Timer } from '../timers.ts';
import type { OpenTransport } from '../transport/link.ts';
import { FakeNetwork } from './fake-network.ts';
import { listLocks } from './listing.ts';
import { MemoryService } from './memory-service.ts';
import { Scheduler } from './scheduler.ts';

/** Appears in error messages. Nothing connects to it. */
const URL_SHOWN = 'http://fake-service.invalid';

export interface ExpireOptions {
  /** Ends only the claim with this fencing token. Default: all claims. */
  readonly fencingToken?: number | undefined;
}

/**
 * A lock service in the memory of this process. It works with real and fake timers. A lock that a test
 * leaves held does not keep the process alive.
 *
 * With fake timers, setting the date forward is like a machine that slept: the time passes without renewals.
 * The grace period of a client's `close` ends on the fake or the real clock, whichever gets there first.
 * During an outage, a call or a client's `close` ends only when you advance the clock.
 */
export class FakeService implements AsyncDisposable {
  readonly #networks = new Map<Holdfast, FakeNetwork>();
  readonly #scheduler = new Scheduler(() => [...this.#networks.values()].some((one) => one.dependsOnTime));
  readonly #service = new MemoryService({
    now: () => this.#scheduler.now(),
    after: (delayMs, run) => {
      const timer = this.#scheduler.after(delayMs, run);
      timer.unref();
      return timer;
    },
  });
  #isDown = false;

  /** Creates a real client of this service. `url`, `clusterId`, `apiKey` and `transport` are ignored. */
  client(options: Partial<HoldfastOptions> = {}): Holdfast {
    if (typeof options !== 'object') checkOptions('client', options, []);
    const scheduler = this.#scheduler;
    const network = new FakeNetwork(this.#service, scheduler);
    network.isDown = this.#isDown;
    const host: Host = {
      ...systemHost(),
      now: () => scheduler.now(),
      after: (delayMs, run) => scheduler.after(delayMs, run),
      atTurnEnd: (run) => scheduler.soon(run),
      afterGrace: (delayMs, run) => scheduler.afterEitherClock(delayMs, run),
      // Competing calls must complete while fake time is paused.
      afterConflict: (_delayMs, run) => scheduler.inTurn(run),
      afterChange: (name, run) => this.#afterChange(name, run),
      // A test causes its outages on purpose.
      warn: () => {},
      // Without jitter, a test has the same timing in every run.
      random: () => 0.5,
      sendHttp: async (url) => {
        if (network.isDown) throw new Error('The fake service has an outage');
        scheduler.flush();
        return listLocks(this.#service, new URL(url).searchParams);
      },
    };
    const transport: OpenTransport = (_host, url, _apiKey, events) => network.open(url, events);
    const client = new Holdfast(
      { ...options, url: URL_SHOWN, clusterId: undefined, apiKey: undefined, routing: undefined, transport },
      host,
    );
    this.#networks.set(client, network);
    return client;
  }

  /**
   * Ends the claims on a lock as if their TTL had passed. When the promise resolves, the holders' signals
   * have aborted and the next waiters have the lock. A claim in a session ends its whole session.
   * Returns how many claims on this lock were ended.
   */
  async expire(name: string, options: ExpireOptions = {}): Promise<number> {
    checkOptions('expire', options, ['fencingToken']);
    const fencingToken = integerOf('fencingToken', options.fencingToken, 1, Number.MAX_SAFE_INTEGER);
    const lock = this.#service.lock(textOf('the name of a lock', name, NAME_CHARACTERS_MAX));
    // Calls that were made before this one take effect first.
    this.#scheduler.flush();
    const claims = lock.claimsWith(fencingToken);
    for (const claim of claims) {
      if (!lock.claimOf(claim.token)) continue;
      // A real holder notices an expiry on its own clock, so an outage must not hide this one.
      const event = { status: claim.params.sessionId ? SESSION_ENDED : EXPIRED, token: claim.token };
      for (const network of this.#networks.values()) network.deliver(NO_REQUEST, event);
      claim.expiry.expire();
    }
    await this.#settle();
    return claims.length;
  }

  /**
   * Marks a firing as succeeded, as `holdfast jobs skip` does. When the promise resolves, its standbys have been
   * told. An attempt that is running is not stopped.
   */
  async skip(name: string, key: string): Promise<void> {
    const lock = this.#service.lock(textOf('the name of a job', name, NAME_CHARACTERS_MAX));
    this.#scheduler.flush();
    this.#service.skip(lock, textOf('the key of a firing', key, NAME_CHARACTERS_MAX));
    await this.#settle();
  }

  /**
   * Cuts one client off from the service, or all of them. Calls get no response and fail after their
   * `timeoutMs`; locks are not renewed and are lost at their deadlines.
   */
  startOutage(client?: Holdfast): void {
    this.#setOutage(client, true);
  }

  /** Ends the outage of one client, or of all. Open calls and renewals continue at once. */
  endOutage(client?: Holdfast): void {
    this.#setOutage(client, false);
    // Renewals must get through even if the test advances its fake timers next.
    this.#scheduler.flush();
  }

  /** Ends any outage, closes all clients, and ends all locks, without waiting for holders. */
  async close(): Promise<void> {
    this.endOutage();
    // Any other close would let calls go on beside a running firing, and the expiries would grant them.
    await Promise.all([...this.#networks.keys()].map((client) => client.close({ release: false })));
    await Promise.all(this.#service.heldLocks().map(({ name }) => this.expire(name)));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #afterChange(name: string, run: () => void): Timer {
    const { watchers } = this.#service.lock(name);
    const changed = (): unknown => watchers.delete(changed) && run();
    watchers.add(changed);
    return { cancel: () => watchers.delete(changed) };
  }

  #setOutage(client: Holdfast | undefined, isDown: boolean): void {
    if (client === undefined) this.#isDown = isDown;
    else if (!this.#networks.has(client)) throw badRequest('the client was not created by this FakeService');
    for (const [one, network] of this.#networks) if (one === (client ?? one)) network.isDown = isDown;
  }

  /** Lets the results reach their callers. Waiting for a timer instead would hang under fake timers. */
  async #settle(): Promise<void> {
    for (let turn = 0; turn < SETTLE_TURNS; turn++) await this.#scheduler.flush();
  }
}
