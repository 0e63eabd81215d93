/**
 * The query for the busiest locks, as it is sent to a worker (possibly through another process), and
 * the worker's response.
 *
 * The query is an Op of kind list with a token; ordinary listings have none:
 *
 *   token := order:u8 isHistory:u8 limit:u16      little-endian
 *
 * The key is the prefix of the locks to report. Version 0.1.0 ignores the token and, because the listing's limit is
 * 0, returns an empty listing page (page.ts).
 *
 * The response is JSON, in the section that listings use for their page. JSON is fast enough, because
 * users and dashboards send this query only a few times per minute.
 */
import { Buffer } from 'node:buffer';
import { Kind, type Op } from '../../platform/op.ts';
import type { Holder } from '../claim-fields.ts';
import type { OpResponse } from './response.ts';

/** contention: waits and rejections; rate: grants; held: the time since the oldest grant. */
export const TOP_ORDERS = ['contention', 'rate', 'held'] as const;
export type TopOrder = (typeof TOP_ORDERS)[number];

export interface TopQuery {
  readonly by: TopOrder;
  /** Whether to return per-minute counts. */
  readonly isHistory: boolean;
  readonly limit: number;
}

export interface TopState {
  readonly heldMs: number;
  readonly queueLength: number;
  readonly holders: readonly Holder[];
}

/** One worker's statistics for a lock. */
export interface TopLock {
  /** Namespace and name, one character for each byte. */
  readonly key: string;
  /** Within the last LIMITS.topWindowMs: `waited` counts waits and rejections, `taken` counts grants. */
  readonly waited: number;
  readonly taken: number;
  /** Set only by the worker that serves the lock. */
  readonly state?: TopState | undefined;
  /** Set only for a history: the requested count for each minute, oldest first. */
  readonly counts?: readonly number[];
}

export interface TopResponse {
  /** The minute of the newest counts, in minutes since 1970. */
  readonly minute: number;
  readonly locks: readonly TopLock[];
}

const TOKEN_BYTES = 4;

/** Turns `op` into a query for the locks whose keys begin with `prefix`. */
export function writeTopQuery(op: Op, prefix: Uint8Array, query: TopQuery): void {
  const token = Buffer.alloc(TOKEN_BYTES);
  token[0] = TOP_ORDERS.indexOf(query.by);
  token[1] = query.isHistory ? 1 : 0;
  token.writeUInt16LE(query.limit, 2);
  op.clear();
  op.kind = Kind.list;
  op.bytes = Buffer.concat([prefix, token]);
  op.keyAt = 0;
  op.keyLength = prefix.length;
  op.tokenAt = prefix.length;
  op.tokenLength = TOKEN_BYTES;
}

/** Returns undefined if `op` is an ordinary listing. */
export function readTopQuery({ bytes, tokenAt, tokenLength }: Op): TopQuery | undefined {
  if (tokenLength !== TOKEN_BYTES) return undefined;
  const limit = bytes[tokenAt + 2] | (bytes[tokenAt + 3] << 8);
  return { by: TOP_ORDERS[bytes[tokenAt]] ?? 'contention', isHistory: bytes[tokenAt + 1] === 1, limit };
}

/** Returns undefined if the process runs a version that doesn't support the query. */
export function readTopResponse({
  detailBytes,
  detailAt,
  detailLength,
}: OpResponse): TopResponse | undefined {
  const text = Buffer.from(detailBytes.buffer, detailBytes.byteOffset + detailAt, detailLength);
  // A listing page begins with a slot number as a u32, so its third byte is 0. JSON has no zero bytes.
  return text[2] === 0 ? undefined : (JSON.parse(text.toString()) as TopResponse);
}
