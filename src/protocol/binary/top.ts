/**
 * The question for the busiest locks on its way to a worker, possibly through another
 * process, and what the worker answers.
 *
 * The question is an Op of kind list with a token, which ordinary listings don't have:
 *
 *   token := order:u8 isHistory:u8 limit:u16      little-endian
 *
 * The key is the prefix of the locks that are asked for. Version 0.1.0 does not look at
 * the token. Since `ttlMs` is 0 it answers with an empty page of a listing (page.ts).
 *
 * The answer is JSON, in the section that listings use for their page: people and
 * dashboards ask a few times a minute.
 */
import { Buffer } from 'node:buffer';
import { Kind, type Op } from '../../platform/op.ts';
import type { OpResponse } from './response.ts';

/** contention: waits and rejections; rate: grants; held: the time since the oldest grant. */
export const TOP_ORDERS = ['contention', 'rate', 'held'] as const;
export type TopOrder = (typeof TOP_ORDERS)[number];

export interface TopQuery {
  readonly by: TopOrder;
  /** Whether to answer with the counts of each minute. */
  readonly isHistory: boolean;
  readonly limit: number;
}

export interface TopHolder {
  readonly owner: string;
  readonly fencingToken: number;
  readonly mode: string;
  readonly expiresInMs: number;
}

export interface TopState {
  readonly heldMs: number;
  readonly queueLength: number;
  readonly holders: readonly TopHolder[];
}

/** What one worker knows of a lock. */
export interface TopLock {
  /** Namespace and name, one character for each byte. */
  readonly key: string;
  /** Waits and rejections, and grants, in the last LIMITS.topWindowMs. */
  readonly waited: number;
  readonly taken: number;
  /** Only from the worker that serves the lock. */
  readonly state?: TopState | undefined;
  /** For a history: what was asked for by minute, the oldest first. */
  readonly counts?: readonly number[];
}

export interface TopResponse {
  /** The minute of the last counts, since 1970. */
  readonly minute: number;
  readonly locks: readonly TopLock[];
}

const TOKEN_BYTES = 4;

/** Makes `op` the question for locks whose keys begin with `prefix`. */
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

/** undefined: `op` asks for a page of a listing. */
export function readTopQuery({ bytes, tokenAt, tokenLength }: Op): TopQuery | undefined {
  if (tokenLength !== TOKEN_BYTES) return undefined;
  const limit = bytes[tokenAt + 2] | (bytes[tokenAt + 3] << 8);
  return { by: TOP_ORDERS[bytes[tokenAt]] ?? 'contention', isHistory: bytes[tokenAt + 1] === 1, limit };
}

/** undefined: the process is of a version that doesn't know the question. */
export function readTopResponse({
  detailBytes,
  detailAt,
  detailLength,
}: OpResponse): TopResponse | undefined {
  const text = Buffer.from(detailBytes.buffer, detailBytes.byteOffset + detailAt, detailLength);
  // A page of a listing begins with a slot as a number of 32 bits, so that these bytes are 0.
  return text[2] === 0 ? undefined : (JSON.parse(text.toString()) as TopResponse);
}
