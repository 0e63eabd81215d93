/**
 * The queries that a front sends to a worker or to another process. Each travels as an Op of kind list, possibly to
 * another version, so its place in the op's fields is fixed. Only this file knows that place.
 *
 *   type      token                             other fields                               response
 *   list      none, or 0:u24 `withSessions`     key, owner, metadata, argument and ttlMs   page.ts
 *   list      0:u40, with a `sessionFilter`      the same; the filter ends the metadata     page.ts
 *   jobs      0:u56                             key, metadata, argument and ttlMs          page.ts
 *   sessions  0:u48                             owner                                      page.ts
 *   activity  log2(historyMs):u8, or 0                                                     json-response.ts
 *   relay     0:u16                             metadata: the call                         json-response.ts
 *   top       order:u8 isHistory:u8 limit:u16   key: the prefix                            top.ts
 *   waits     withStandbys:u8 0:u56             key: `readable`; metadata: `prefix`;       waits.ts
 *                                               owner: `prefixFilter`
 *   others    0:u72                             metadata: the query as JSON                json-response.ts
 */
import { Buffer } from 'node:buffer';
import { Kind, Op } from '../../platform/op.ts';
import { SESSION_FILTER_BYTES } from './session-filter.ts';
import { TOP_ORDERS, type TopQuery } from './top.ts';

export interface ListCursor {
  readonly slot: number;
  /** The last key of that slot that was listed; empty at the slot's start. */
  readonly key: Uint8Array;
}

/** One page of a listing. */
export interface ListQuery {
  readonly type: 'list';
  readonly prefix: Uint8Array;
  /** Empty for any owner. */
  readonly owner: Uint8Array;
  readonly cursor: ListCursor;
  /** The most locks that the page may have. */
  readonly limit: number;
  /** The page names each holder's session, and `owner` excludes no holder that has one. */
  readonly withSessions?: true | undefined;
  /** Only `withSessions`: `owner` does exclude the holders whose sessions are not in this filter. */
  readonly sessionFilter?: Uint8Array | undefined;
}

/** One page of the listing of jobs. */
export interface JobsQuery extends Pick<ListQuery, 'prefix' | 'cursor' | 'limit'> {
  readonly type: 'jobs';
}

/** The sessions of an owner, as a filter. */
export interface SessionsQuery {
  readonly type: 'sessions';
  readonly owner: Uint8Array;
}

/** The busiest of the locks whose keys begin with `prefix`. */
export interface BusiestQuery extends TopQuery {
  readonly type: 'top';
  readonly prefix: Uint8Array;
}

/** The locks with waiters whose keys begin with `prefix`, and long waits among those that begin with `readable`. */
export interface WaitsQuery {
  readonly type: 'waits';
  readonly readable: Uint8Array;
  /** Narrows `readable` (prefix-filter.ts). */
  readonly prefixFilter: Uint8Array;
  /** Begins with `readable`. */
  readonly prefix: Uint8Array;
  readonly withStandbys: boolean;
}

/** All waiters of one lock. */
export interface QueueQuery {
  readonly type: 'queue';
  readonly slot: number;
  readonly hash: number;
  /** In base64, with which the longest key fits into an op's metadata. */
  readonly key: string;
}

/** A worker scans its slots for these. */
export type ScanQuery = ListQuery | JobsQuery | SessionsQuery | BusiestQuery | WaitsQuery | QueueQuery;

/** The front of the other process responds to the last two. */
export type Query =
  | ScanQuery
  // Its counters, with the samples of at least the last `historyMs`.
  | { readonly type: 'activity'; readonly historyMs: number }
  // A gateway's call to an owner, as JSON.
  | { readonly type: 'relay'; readonly call: string };

/** How a query is laid out in its op. Every new type of query has the form `json`. */
type Form = Exclude<Query['type'], 'queue'> | 'json';

const TYPES_BY_TOKEN_LENGTH: Partial<Record<number, Form>> = {
  1: 'activity',
  2: 'relay',
  4: 'top',
  6: 'sessions',
  7: 'jobs',
  8: 'waits',
  9: 'json',
};
const WITH_SESSIONS: Uint8Array = new Uint8Array(3);
const WITH_FILTER: Uint8Array = new Uint8Array(5);
const NONE: Uint8Array = new Uint8Array(0);

export function queryTypeOf(op: Op): Form {
  return TYPES_BY_TOKEN_LENGTH[op.tokenLength] ?? 'list';
}

/** Decodes an op of kind list. The query's bytes are views of the op's buffer. */
export function readQuery(op: Op): Query {
  const string = (at: number, length: number): Uint8Array => op.bytes.subarray(at, at + length);
  const prefix = string(op.keyAt, op.keyLength);
  const token = string(op.tokenAt, op.tokenLength);
  const metadata = string(op.metadataAt, op.metadataLength);
  const type = queryTypeOf(op);
  switch (type) {
    case 'list': {
      const owner = string(op.ownerAt, op.ownerLength);
      const hasFilter = token.length === WITH_FILTER.length && metadata.length >= SESSION_FILTER_BYTES;
      const withSessions = hasFilter || token.length === WITH_SESSIONS.length || undefined;
      const keyLength = metadata.length - (hasFilter ? SESSION_FILTER_BYTES : 0);
      return {
        type,
        prefix,
        owner,
        cursor: { slot: op.argument, key: metadata.subarray(0, keyLength) },
        limit: op.ttlMs,
        withSessions,
        sessionFilter: hasFilter ? metadata.subarray(keyLength) : undefined,
      };
    }
    case 'jobs':
      return { type, prefix, cursor: { slot: op.argument, key: metadata }, limit: op.ttlMs };
    case 'sessions':
      return { type, owner: string(op.ownerAt, op.ownerLength) };
    case 'waits': {
      const prefixFilter = string(op.ownerAt, op.ownerLength);
      return { type, readable: prefix, prefixFilter, prefix: metadata, withStandbys: token[0] === 1 };
    }
    case 'json':
      return JSON.parse(Buffer.from(metadata).toString()) as Query;
    case 'activity':
      return { type, historyMs: token[0] === 0 ? 0 : 2 ** token[0] };
    case 'relay':
      return { type, call: Buffer.from(metadata).toString() };
    case 'top': {
      const by = TOP_ORDERS[token[0]] ?? 'contention';
      return { type, prefix, by, isHistory: token[1] === 1, limit: token[2] | (token[3] << 8) };
    }
  }
}

/** Makes `op` carry the query. Its id, connection and time stay. */
export function queryOp(query: Query, op = new Op()): Op {
  op.clear();
  op.kind = Kind.list;
  switch (query.type) {
    case 'list':
      op.ttlMs = query.limit;
      op.argument = query.cursor.slot;
      op.slot = query.cursor.slot;
      return withStrings(op, {
        key: query.prefix,
        token: query.sessionFilter ? WITH_FILTER : query.withSessions ? WITH_SESSIONS : NONE,
        owner: query.owner,
        metadata: Buffer.concat([query.cursor.key, query.sessionFilter ?? NONE]),
      });
    case 'jobs':
      op.ttlMs = query.limit;
      op.argument = op.slot = query.cursor.slot;
      return withStrings(op, { key: query.prefix, token: new Uint8Array(7), metadata: query.cursor.key });
    case 'sessions':
      return withStrings(op, { token: new Uint8Array(6), owner: query.owner });
    case 'waits': {
      const token = new Uint8Array(8).fill(Number(query.withStandbys), 0, 1);
      return withStrings(op, {
        key: query.readable,
        token,
        owner: query.prefixFilter,
        metadata: query.prefix,
      });
    }
    case 'activity': {
      const exponent = Math.ceil(Math.log2(Math.max(1, query.historyMs)));
      return withStrings(op, { token: Uint8Array.of(Math.min(255, exponent)) });
    }
    case 'queue':
      return withStrings(op, { token: new Uint8Array(9), metadata: Buffer.from(JSON.stringify(query)) });
    case 'relay':
      return withStrings(op, { token: new Uint8Array(2), metadata: Buffer.from(query.call) });
    case 'top': {
      const { by, isHistory, limit, prefix } = query;
      const token = Uint8Array.of(TOP_ORDERS.indexOf(by), Number(isHistory), limit & 0xff, limit >> 8);
      return withStrings(op, { key: prefix, token });
    }
  }
}

type Strings = Partial<Record<'key' | 'token' | 'owner' | 'metadata', Uint8Array>>;

function withStrings(op: Op, { key = NONE, token = NONE, owner = NONE, metadata = NONE }: Strings): Op {
  op.bytes = Buffer.concat([key, token, owner, metadata]);
  op.keyAt = 0;
  op.keyLength = key.length;
  op.tokenAt = key.length;
  op.tokenLength = token.length;
  op.ownerAt = op.tokenAt + token.length;
  op.ownerLength = owner.length;
  op.metadataAt = op.ownerAt + owner.length;
  op.metadataLength = metadata.length;
  return op;
}
