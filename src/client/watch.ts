/** Reports the changes of a lock as they happen. Its watchers share one subscription, because a socket has 16,384. */
import { offAbort, onAbort } from './aborts.ts';
import type { OpResponse, LockState } from './protocol/response.ts';
import { Call } from './transport/call.ts';
import * as Op from './protocol/ops.ts';
import { errorOf, type HoldfastError, quote, UnavailableError } from './errors.ts';
import { WATCH_CHECK } from './limits.ts';
import type { Keeper } from './locks/keeper.ts';
import type { Timer } from './timers.ts';

interface Watcher {
  changed(state: LockState): void;
  failed(error: unknown): void;
}

/** By lock name. */
const subscriptions = new WeakMap<Keeper, Map<string, Subscription>>();

class Subscription extends Call {
  /** Empty once the subscription has ended. */
  readonly watchers = new Set<Watcher>();

  override responded(response: OpResponse): void {
    if (response.status >= 200) return this.failed(errorOf(response, this.name));
    if (response.state) for (const watcher of this.watchers) watcher.changed(response.state);
  }

  override failed(error: unknown): void {
    for (const watcher of this.watchers) watcher.failed(error);
    this.watchers.clear();
  }
}

/** Joins the lock's subscription, or submits a new one. `leave` may be called more than once. */
function subscribe(keeper: Keeper, name: string, watcher: Watcher): { isLate: boolean; leave(): void } {
  const byName = subscriptions.get(keeper) ?? new Map<string, Subscription>();
  const isFirst = !byName.get(name)?.watchers.size;
  const subscription = isFirst ? new Subscription(Op.watch, name, '', Infinity) : byName.get(name)!;
  subscriptions.set(keeper, byName.set(name, subscription));
  subscription.watchers.add(watcher);
  const isLate = subscription.sends > 0;
  if (isFirst) keeper.connection.submit(subscription);
  const leave = (): void => {
    subscription.watchers.delete(watcher);
    if (subscription.watchers.size > 0 || byName.get(name) !== subscription) return;
    byName.delete(name);
    keeper.connection.forget(subscription);
  };
  return { isLate, leave };
}

/**
 * Reads the lock whenever a watch has had no state for a while. Silence alone says nothing: the lock may be
 * unchanged, or the server may have lost contact with its owner.
 */
class Checks {
  readonly #keeper: Keeper;
  readonly #name: string;
  readonly #timeoutMs: number;
  readonly #watcher: Watcher;
  #timer: Timer | undefined;
  #read: Call | undefined;

  constructor(keeper: Keeper, name: string, timeoutMs: number, watcher: Watcher) {
    this.#keeper = keeper;
    this.#name = name;
    this.#timeoutMs = timeoutMs;
    this.#watcher = watcher;
  }

  restart(): void {
    this.stop();
    this.#timer = this.#keeper.host.after(WATCH_CHECK * this.#timeoutMs, () => this.#check());
  }

  stop(): void {
    this.#timer?.cancel();
    if (this.#read) this.#keeper.connection.forget(this.#read);
    this.#read = undefined;
  }

  #check(): void {
    const { connection, host } = this.#keeper;
    const read = (this.#read = new Call(Op.get, this.#name, '', host.now() + this.#timeoutMs));
    read.failed = (error) => this.#failed(error);
    read.responded = (response) => {
      if (response.code !== '') return this.#failed(errorOf(response, this.#name));
      this.restart();
      this.#watcher.changed(response.state!);
    };
    connection.submit(read);
  }

  #failed(error: HoldfastError): void {
    const message = `The watch of ${quote(this.#name)} has lost contact with the lock: ${error.message}`;
    this.#watcher.failed(error.retryable ? new UnavailableError(message, error) : error);
  }
}

/** The revision would not do, because it also counts the changes of other locks. */
function hasSameClaims(state: LockState, earlier: LockState | undefined): boolean {
  const tokensOf = ({ holders }: LockState): string => holders.map(({ fencingToken }) => fencingToken).join();
  return state.queueLength === earlier?.queueLength && tokensOf(state) === tokensOf(earlier);
}

/**
 * Yields the current state immediately, and then the state after each change. A slow reader gets the
 * newest state and skips the intermediate ones.
 */
export async function* watch(
  keeper: Keeper,
  name: string,
  signal: AbortSignal | undefined,
  timeoutMs: number | undefined,
): AsyncGenerator<LockState, void, undefined> {
  const { connection } = keeper;
  let newest: LockState | undefined;
  let last: LockState | undefined;
  let revision = -1;
  let lastVersion = '';
  let cluster: string | undefined;
  let error: unknown;
  let wake = (): void => {};
  const failed = (why: unknown): void => {
    error = why;
    read.aborted();
  };
  const changed = (state: LockState): void => {
    // Another cluster has revisions of its own.
    if (cluster !== connection.cluster.id) [cluster, revision] = [connection.cluster.id, -1];
    // After a reconnect the state arrives again, perhaps from a server that is slightly behind.
    if (state.revision < revision) return;
    // A late watcher can get one state both from its read and from the subscription.
    const version = [cluster, state.revision, state.queueLength, !state.delayEndsInMs].join();
    if (!isLate || version !== lastVersion) newest = { ...state, name };
    lastVersion = version;
    ({ revision } = last = state);
    checks?.restart();
    wake();
  };
  const checked = (state: LockState): unknown => hasSameClaims(state, last) || changed(state);
  const checks = timeoutMs ? new Checks(keeper, name, timeoutMs, { changed: checked, failed }) : undefined;
  const { isLate, leave } = subscribe(keeper, name, { changed, failed });
  // A late watcher begins with a read, because the subscription's last state may be older than its call.
  let isReading = isLate;
  const read = Object.assign(new Call(Op.get, name, '', Infinity), {
    responded(response: OpResponse) {
      if (response.code !== '') return failed(errorOf(response, name));
      isReading = false;
      if (response.state!.revision !== revision) changed(response.state!);
      wake();
    },
    failed,
    // Cleans up at once, because the reader may never come back for the next state.
    aborted() {
      offAbort(signal, read);
      connection.forget(read);
      checks?.stop();
      leave();
      wake();
    },
  });
  checks?.restart();
  onAbort(signal, read);
  try {
    if (isReading) connection.submit(read);
    for (;;) {
      if (signal?.aborted) return;
      if (error) throw error;
      if (newest && !isReading) {
        const state = newest;
        newest = undefined;
        yield state;
      } else await new Promise<void>((resolve) => (wake = resolve));
    }
  } finally {
    read.aborted();
  }
}
