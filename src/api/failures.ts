/**
 * Logs requests that failed because of the service (status 500 and above), under the
 * request id that the client's error has. When many fail, the log gets the first ones of
 * each period and the number of the others.
 */
import type { ErrorCode } from '../platform/errors.ts';
import { LIMITS } from '../platform/limits.ts';
import { KIND_NAMES } from '../platform/op.ts';
import type { JsonRequest } from '../protocol/json/request.ts';

/** Errors from this status on are the service's. */
export const FAILURE_STATUS_MIN = 500;

export interface Failure {
  readonly requestId: string;
  readonly code: ErrorCode;
  /** The method and path of an HTTP request, or the op of a WebSocket. */
  readonly op?: string | undefined;
  readonly lock?: string | undefined;
  readonly traceId?: string | undefined;
}

/** What the log says of a request in JSON. */
export function describeRequest({ kind, quotedName }: JsonRequest): Pick<Failure, 'op' | 'lock'> {
  return { op: KIND_NAMES[kind], lock: quotedName === '' ? undefined : (JSON.parse(quotedName) as string) };
}

export interface FailureLog {
  info(fields: Readonly<Record<string, unknown>>, message: string): void;
}

export class Failures {
  private readonly log: FailureLog;
  private count = 0;
  private periodEnd = 0;

  constructor(log: FailureLog) {
    this.log = log;
  }

  /** `describe` is only called if there is room in the log. */
  add(describe: () => Failure): void {
    if (++this.count > LIMITS.failuresLoggedMax) return;
    const failure = describe();
    this.log.info({ ...failure }, `a request failed: ${failure.code}`);
  }

  /** To be called regularly. */
  sweep(now: number): void {
    if (now < this.periodEnd) return;
    const more = this.count - LIMITS.failuresLoggedMax;
    if (more > 0) this.log.info({ more }, `${more} more requests failed`);
    this.count = 0;
    this.periodEnd = now + LIMITS.failuresLoggedMs;
  }
}
