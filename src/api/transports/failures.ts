/**
 * Logs requests that failed with a server error (status 500 and above), under the request id that the client
 * sees in its error. When many requests fail, only the first few of each period are logged, followed by a
 * count of the rest. Load shedding rejects thousands of requests for one reason, so only the first is logged.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { KIND_NAMES } from '../../platform/op.ts';
import type { Log } from '../../platform/log.ts';
import type { JsonRequest } from '../../protocol/json/request.ts';

/** The lowest status that counts as a server error. */
export const FAILURE_STATUS_MIN = 500;

export interface Failure {
  readonly requestId: string;
  readonly code: ErrorCode;
  /** The method and path of an HTTP request, or the op of a WebSocket. */
  readonly op?: string | undefined;
  readonly lock?: string | undefined;
  readonly traceId?: string | undefined;
}

/** Returns the log fields that describe a JSON request. */
export function describeRequest({ kind, quotedName }: JsonRequest): Pick<Failure, 'op' | 'lock'> {
  return { op: KIND_NAMES[kind], lock: quotedName === '' ? undefined : (JSON.parse(quotedName) as string) };
}

export class Failures {
  private readonly log: Log<'info'>;
  private count = 0;
  private logged = 0;
  private isOverloaded = false;
  private periodEnd = 0;

  constructor(log: Log<'info'>) {
    this.log = log;
  }

  /** Counts a failure and returns true if it can't be logged any more. Otherwise it must be passed to `add`. */
  skips(): boolean {
    const isFull = this.count >= LIMITS.failuresExaminedMax || this.logged === LIMITS.failuresLoggedMax;
    if (isFull) this.count++;
    return isFull;
  }

  /** `describe` is only called if the failure may be logged. */
  add(describe: () => Failure): void {
    if (this.skips()) return;
    this.count++;
    const failure = describe();
    if (failure.code === 'overloaded') {
      if (this.isOverloaded) return;
      this.isOverloaded = true;
    }
    this.logged++;
    this.log.info({ ...failure }, `a request failed: ${failure.code}`);
  }

  /** To be called regularly. */
  sweep(now: number): void {
    if (now < this.periodEnd) return;
    const more = this.count - this.logged;
    const when = this.isOverloaded ? ' while the service was overloaded' : '';
    if (more > 0) this.log.info({ more }, `${more} more requests failed${when}`);
    this.count = 0;
    this.logged = 0;
    this.isOverloaded = false;
    this.periodEnd = now + LIMITS.failuresLoggedMs;
  }
}
