/** What clients saw of exclusive locks, attempt by attempt. porcupine/main.go checks it. */
import { Buffer } from 'node:buffer';
import type { BinaryRequest, BinaryResponse } from '../sockets.ts';

/** Also the status of an attempt that got no response. */
export const STATUS_UNKNOWN = 504;

/** One request on the wire; a retry is another attempt. Times are in ms, on one monotonic clock. */
export interface Attempt {
  readonly op: string;
  readonly name: string;
  readonly lockToken: string;
  readonly sentAt: number;
  readonly endedAt: number;
  readonly status: number;
  /** That of the client's own claim or, with status 409, that of the holder. Otherwise 0. */
  readonly fencingToken: number;
  /** Until when the response promises the claim to its client. 0 if it promises nothing. */
  readonly promisedUntil: number;
  /** The TTL of the claim that the response grants or renews. Otherwise 0. */
  readonly ttlMs: number;
  /** When an early release got the event `released`, before it ended with `status`. Otherwise 0. */
  readonly releasedAt: number;
}

/** Describes an attempt that has just ended, with or without a response. */
export function attemptOf(
  request: BinaryRequest,
  times: Pick<Attempt, 'sentAt' | 'releasedAt'>,
  response?: BinaryResponse,
): Attempt {
  const { sentAt, releasedAt } = times;
  const hasClaim = response?.status === 200 || response?.status === 201;
  return {
    op: request.op,
    name: request.name ?? '',
    lockToken: Buffer.from(request.token ?? '').toString('hex'),
    sentAt,
    endedAt: performance.now(),
    status: response?.status ?? STATUS_UNKNOWN,
    fencingToken: hasClaim || response?.status === 409 ? response.fencingToken : 0,
    promisedUntil: hasClaim ? sentAt + response.waitedMs + response.expiresInMs : 0,
    ttlMs: hasClaim ? response.ttlMs : 0,
    releasedAt,
  };
}
