/** Calls that need one request and one response. */
import type { OpResponse } from '../protocol/response.ts';
import { Call, PLAIN_PARAMS, type Params } from '../transport/call.ts';
import { errorOf, located } from '../errors.ts';
import type { Keeper } from './keeper.ts';

export interface Query extends Partial<Params> {
  readonly op: number;
  /** The name of the lock, as the caller gave it; empty for sessions. */
  readonly name: string;
  /** The lock token, or the id of a session. */
  readonly token?: string;
  readonly ttlMs?: number | undefined;
  /** For an adopt. */
  readonly maxHoldMs?: number;
  readonly traceparent?: string | undefined;
  /** Default: after the client's timeout. */
  readonly giveUpAt?: number;
  /** Called before the result is read, with the status of the response if there is one. */
  readonly ended?: (call: Call, status?: number) => void;
}

/**
 * Sends the request. Rejects if the response is an error. `read` extracts the result from the response.
 * `fullName` defaults to the name in the client's place.
 */
export function callOnce<T>(
  keeper: Keeper,
  { op, name, token = '', ttlMs = 0, maxHoldMs, traceparent, giveUpAt, ended, ...params }: Query,
  read: (response: OpResponse, call: Call) => T,
  fullName = keeper.nameOf(name),
): Promise<T> {
  const { connection, host, timeoutMs } = keeper;
  return new Promise((resolve) => {
    const call: Call = Object.assign(new Call(op, fullName, token, giveUpAt ?? host.now() + timeoutMs), {
      ttlMs,
      maxHoldMs,
      traceparent,
      params: { ...PLAIN_PARAMS, ...params },
      responded(response: OpResponse) {
        ended?.(call, response.status);
        resolve(response.code === '' ? read(response, call) : located(errorOf(response, call.name)));
      },
      failed(error: unknown) {
        ended?.(call);
        resolve(located(error));
      },
    });
    connection.submit(call);
  });
}
