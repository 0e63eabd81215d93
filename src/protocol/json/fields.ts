/** The fields that a JSON request can have, depending on the op and on where the request comes from. */
import { Kind } from '../../platform/op.ts';

export type Fields = Readonly<Record<string, unknown>>;

/** Where the fields of an op come from. */
export const Place = {
  /** An HTTP body: name, id and token come from the path and the headers. */
  body: 0,
  /** An item of a batch. */
  item: 1,
  /** A request on a WebSocket. */
  socket: 2,
} as const;
export type Place = (typeof Place)[keyof typeof Place];

/** The ops of a batch. */
export const JSON_OPS: ReadonlyMap<string, number> = new Map([
  ['acquire', Kind.acquire],
  ['renew', Kind.renew],
  ['release', Kind.release],
  ['get', Kind.get],
  ['verify', Kind.verify],
]);

/** The ops of a WebSocket that become an Op. The socket handles `ping` and `cancel` itself. */
export const SOCKET_OPS: ReadonlyMap<string, number> = new Map([
  ...JSON_OPS,
  ['watch', Kind.watch],
  // It has only the name of a lock; the socket finds the watch to end.
  ['unwatch', Kind.cancel],
  ['session.open', Kind.sessionOpen],
  ['session.keepalive', Kind.sessionRenew],
  ['session.end', Kind.sessionEnd],
]);

const A = 1 << Kind.acquire;
const R = 1 << Kind.renew;
const L = 1 << Kind.release;
const G = 1 << Kind.get;
const V = 1 << Kind.verify;
const W = (1 << Kind.watch) | (1 << Kind.cancel);
const O = 1 << Kind.sessionOpen;
const S = (1 << Kind.sessionRenew) | (1 << Kind.sessionEnd);

/** By field: the ops that can have it. */
const BODY: Readonly<Record<string, number>> = {
  ttlMs: A | R | O,
  metadata: A | R,
  owner: A | O,
  mode: A,
  limit: A,
  waitMs: A,
  sessionId: A | O,
  lockDelayMs: A,
  lockToken: A | V,
  fencingToken: V,
  /** In the query of a GET. */
  consistency: G,
  waiters: G,
};
const SOCKET: Readonly<Record<string, number>> = {
  ...BODY,
  name: A | R | L | G | V | W,
  lockToken: A | R | L | V,
  sessionId: A | O | S,
  idempotencyKey: A,
};
const { waitMs: _, ...ITEM } = SOCKET;
const BY_PLACE = [BODY, ITEM, SOCKET] as const;

/** Returns '' when an op of `kind` can have `field` there, else an error text. */
export function fieldRejection(kind: number, place: Place, field: string): string {
  const fields = BY_PLACE[place];
  if (Object.hasOwn(fields, field) && (fields[field] & (1 << kind)) !== 0) return '';
  if (place === Place.item && field === 'waitMs' && kind === Kind.acquire)
    return 'an op in a batch cannot wait';
  return 'unknown field';
}
