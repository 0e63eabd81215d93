/** Reports the changes of a lock as they happen. Its watchers share one subscription, because a socket has 16,384. */
import { offAbort, onAbort } from './aborts.ts';
import type { OpResponse, LockState } from './protocol/response.ts';
import { Call } from './transport/call.ts';
import * as Op from './protocol/ops.ts';
import { errorOf } from './errors.ts';
import type { Keeper } from './locks/keeper.ts';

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
 * Yields the current state immediately, and then the state after each change. A slow reader gets the
 * newest state and skips the intermediate ones.
 */
export async function* watch(
  keeper: Keeper,
  name: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<LockState, void, undefined> {
  const { connection } = keeper;
  let newest: LockState | undefined;
  let revision = -1;
  let lastVersion = '';
  let cluster: string | undefined;
  let error: unknown;
  let wake = (): void => {};
  const failed = (why: unknown): void => {
    error = why;
    wake();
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
    ({ revision } = state);
    wake();
  };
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
      leave();
      wake();
    },
  });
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
