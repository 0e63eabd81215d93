/** Reports the changes of a lock as they happen. */
import { offAbort, onAbort } from './aborts.ts';
import type { OpResponse, LockState } from './protocol/response.ts';
import { Call } from './transport/call.ts';
import * as Op from './protocol/ops.ts';
import { errorOf } from './errors.ts';
import type { Keeper } from './locks/keeper.ts';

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
  let cluster: string | undefined;
  let error: unknown;
  let wake = (): void => {};
  const failed = (why: unknown): void => {
    error = why;
    wake();
  };
  const call = Object.assign(new Call(Op.watch, name, '', Infinity), {
    responded(response: OpResponse) {
      if (response.status >= 200) return failed(errorOf(response, name));
      // Another cluster has revisions of its own.
      if (cluster !== connection.cluster.id) [cluster, revision] = [connection.cluster.id, -1];
      // After a reconnect the state arrives again, perhaps from a server that is slightly behind.
      if (!response.state || response.state.revision < revision) return;
      newest = { ...response.state, name };
      ({ revision } = newest);
      wake();
    },
    failed,
    aborted() {
      // The reader may never come back for the next state.
      connection.forget(call);
      wake();
    },
  });
  onAbort(signal, call);
  try {
    connection.submit(call);
    for (;;) {
      if (signal?.aborted) return;
      if (error) throw error;
      const state = newest;
      newest = undefined;
      if (state) yield state;
      else await new Promise<void>((resolve) => (wake = resolve));
    }
  } finally {
    offAbort(signal, call);
    connection.forget(call);
  }
}
