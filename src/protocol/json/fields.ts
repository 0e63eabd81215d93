/** The fields that a JSON request can have, depending on the op and on where the request comes from. */
import { Kind } from '../../platform/op.ts';
import { ACQUIRE_OPTIONS, OPTIONS_BY_NAME } from '../acquire-options.ts';

export type Fields = Readonly<Record<string, unknown>>;

/** Where the fields of an op come from. */
export const FieldSource = {
  /** An HTTP body: name, id and token come from the path and the headers. */
  body: 0,
  /** An item of a batch. */
  item: 1,
  /** A request on a WebSocket. */
  socket: 2,
  /** A request on a WebSocket whose subprotocol has `sentOnce` and `early`. */
  socketWithSentOnce: 3,
  /** An HTTP body that also has the name and the token. */
  named: 4,
} as const;
export type FieldSource = (typeof FieldSource)[keyof typeof FieldSource];

/** The ops of a batch. */
export const JSON_OPS: ReadonlyMap<string, number> = new Map([
  ['acquire', Kind.acquire],
  ['renew', Kind.renew],
  ['release', Kind.release],
  ['get', Kind.get],
  ['verify', Kind.verify],
  ['downgrade', Kind.downgrade],
  ['adopt', Kind.adopt],
  ['session.open', Kind.sessionOpen],
  ['session.keepalive', Kind.sessionRenew],
  ['session.end', Kind.sessionEnd],
]);

/** The ops of a WebSocket that become an Op. The socket handles `ping` and `cancel` itself. */
export const SOCKET_OPS: ReadonlyMap<string, number> = new Map([
  ...JSON_OPS,
  ['watch', Kind.watch],
  // An unwatch carries only the lock name; the socket looks up the watch to cancel.
  ['unwatch', Kind.cancel],
  ['session.get', Kind.sessionGet],
  ['force', Kind.force],
]);

const ACQUIRE = 1 << Kind.acquire;
const RENEW = 1 << Kind.renew;
const RELEASE = 1 << Kind.release;
const DOWNGRADE = 1 << Kind.downgrade;
const ADOPT = 1 << Kind.adopt;
const GET = 1 << Kind.get;
const VERIFY = 1 << Kind.verify;
const WATCH = (1 << Kind.watch) | (1 << Kind.cancel);
const OPEN = 1 << Kind.sessionOpen;
const SESSION = (1 << Kind.sessionRenew) | (1 << Kind.sessionEnd) | (1 << Kind.sessionGet);
const FORCE = 1 << Kind.force;
const RESET = 1 << Kind.jobReset;
const CANCEL_WAIT = 1 << Kind.cancelWait;
const SKIP = 1 << Kind.jobSkip;

/** For each field, a bit set of the op kinds that accept it. */
const BODY: Readonly<Record<string, number>> = {
  ...Object.fromEntries(ACQUIRE_OPTIONS.map(({ name }) => [name, ACQUIRE])),
  newLockToken: ADOPT,
  ttlMs: ACQUIRE | RENEW | ADOPT | OPEN,
  metadata: ACQUIRE | RENEW,
  owner: ACQUIRE | ADOPT | OPEN | CANCEL_WAIT,
  reason: CANCEL_WAIT,
  sessionId: ACQUIRE | OPEN,
  lockToken: ACQUIRE | VERIFY,
  fencingToken: VERIFY,
  firing: ACQUIRE,
  keepMs: ACQUIRE | SKIP,
  key: RESET | SKIP,
  /** These two are query parameters of a GET. */
  consistency: GET,
  waiters: GET,
};
/** The fields of every other source. */
const SOCKET: Readonly<Record<string, number>> = {
  ...BODY,
  name: ACQUIRE | RENEW | ADOPT | RELEASE | DOWNGRADE | GET | VERIFY | WATCH | FORCE,
  lockToken: ACQUIRE | RENEW | ADOPT | RELEASE | DOWNGRADE | VERIFY,
  sessionId: ACQUIRE | OPEN | SESSION,
  idempotencyKey: ACQUIRE,
  fencingToken: VERIFY | FORCE,
  reason: FORCE,
  outcome: RELEASE,
};

/** Returns '' if an op of this kind accepts `field` from this source, and an error message otherwise. */
export function fieldRejection(kind: number, source: FieldSource, field: string): string {
  const isReleaseFlag = kind === Kind.release && (field === 'sentOnce' || field === 'early');
  if (isReleaseFlag && source === FieldSource.socketWithSentOnce) return '';
  if (kind === Kind.acquire && field === 'standby')
    return source === FieldSource.socket || source === FieldSource.socketWithSentOnce
      ? ''
      : 'unknown field: over HTTP, send the header Holdfast-Standby';
  const fields = source === FieldSource.body ? BODY : SOCKET;
  if (!Object.hasOwn(fields, field) || (fields[field] & (1 << kind)) === 0) return 'unknown field';
  return source === FieldSource.item && OPTIONS_BY_NAME.get(field)?.isNotInBatches
    ? `an op in a batch cannot have ${field}`
    : '';
}
