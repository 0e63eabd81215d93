/**
 * Turns failed calls to etcd into `ShardError`s. The outcome is `rejected` only if the request certainly
 * has no effect, now or later. "raft proposal dropped" is such a rejection: the member has no leader, or
 * is transferring leadership.
 *
 * Two statuses look like rejections but are not:
 * - "database space exceeded": etcd *applies* the write that crosses the quota
 *   and then responds with this error (quotaApplierV3 in server/etcdserver/apply
 *   of etcd).
 * - UNAVAILABLE with an etcd message (timeout, leader changed, server stopped):
 *   the request may already be proposed to Raft.
 */
import { ShardError } from '../../store.ts';
import type { AddressFailure, ShardReason } from '../../store.ts';
import { reasonOf } from './reason.ts';

/** The gRPC status codes that this file distinguishes. */
export const GrpcStatus = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const;

const REJECTIONS: ReadonlySet<number> = new Set([
  GrpcStatus.invalidArgument,
  GrpcStatus.notFound,
  GrpcStatus.permissionDenied,
  GrpcStatus.failedPrecondition,
  GrpcStatus.outOfRange,
  GrpcStatus.unimplemented,
  GrpcStatus.unauthenticated,
]);

/** Errors of the request itself: every member would reject it. */
const REQUEST_ERRORS: ReadonlySet<number> = new Set([
  GrpcStatus.invalidArgument,
  GrpcStatus.notFound,
  GrpcStatus.permissionDenied,
  GrpcStatus.resourceExhausted,
  GrpcStatus.failedPrecondition,
  GrpcStatus.outOfRange,
]);

/**
 * `etcd grpc-proxy` forwards etcd's errors with the status `unknown`. Their messages reveal the real
 * status.
 */
const STATUS_BY_TEXT: readonly (readonly [RegExp, number])[] = [
  [/etcdserver: permission denied/, GrpcStatus.permissionDenied],
  [/etcdserver: invalid auth token/, GrpcStatus.unauthenticated],
  [/etcdserver: mvcc: required revision/, GrpcStatus.outOfRange],
  [/etcdserver: requested lease not found/, GrpcStatus.notFound],
  [/etcdserver: (mvcc: database space exceeded|too many requests)/, GrpcStatus.resourceExhausted],
  [
    /etcdserver: (request is too large|too many operations|duplicate key|key not found|user name is empty|revision of auth store is old|authentication failed)/,
    GrpcStatus.invalidArgument,
  ],
];

function realStatus(status: number, detail: string): number {
  if (status !== GrpcStatus.unknown) return status;
  return STATUS_BY_TEXT.find(([pattern]) => pattern.test(detail))?.[1] ?? status;
}

export interface FailureOptions {
  /** The address of the member, used as a prefix of the message. */
  readonly address?: string;
  readonly cause?: unknown;
  readonly reason?: ShardReason;
}

/** A failure with its gRPC status, which determines whether to log in again or to try another member. */
export class EtcdError extends ShardError {
  /** −1 if no status was received. */
  readonly status: number;

  constructor(receivedStatus: number, detail: string, options: FailureOptions = {}) {
    const status = realStatus(receivedStatus, detail);
    const noSpace = detail.includes('database space exceeded');
    const isInvalid = status === GrpcStatus.invalidArgument && reasonOf(detail) === 'other';
    super(isRejection(status, detail) ? 'rejected' : 'unknown', withAddress(detail, options), {
      ...describeFailure(detail, isInvalid ? { ...options, reason: 'invalid' } : options),
      noSpace,
    });
    this.name = 'EtcdError';
    this.status = status;
  }
}

/** A new login may help: the token has expired, is older than a change of users and roles, or was missing. */
export function isStaleToken(text: string): boolean {
  return /invalid auth token|revision of auth store is old|user name is empty/.test(text);
}

const DROPPED = 'raft proposal dropped';

/** Errors of a member that responds but cannot serve. */
const CANNOT_SERVE = /not supported for learner|not capable/;

/** The user lacks the permission for this call. */
export function isDenied(error: unknown): boolean {
  return error instanceof EtcdError && error.status === GrpcStatus.permissionDenied;
}

/** The call failed because the leader changed. The member itself is healthy. */
export function isLeaderChange(error: unknown): boolean {
  return error instanceof EtcdError && error.message.includes('leader changed');
}

/** The member dropped the write without forwarding it. */
export function isDropped(error: unknown): boolean {
  return error instanceof EtcdError && error.message.includes(DROPPED);
}

/** Whether the call may succeed on another member. */
export function isMemberFault(error: unknown): boolean {
  if (!(error instanceof EtcdError)) return error instanceof ShardError;
  if (isLeaderChange(error) || isDropped(error)) return false;
  return CANNOT_SERVE.test(error.message) || !REQUEST_ERRORS.has(error.status);
}

function isRejection(status: number, detail: string): boolean {
  if (CANNOT_SERVE.test(detail) || detail.includes(DROPPED)) return true;
  if (status === GrpcStatus.resourceExhausted) return detail.includes('etcdserver: too many requests');
  return REJECTIONS.has(status);
}

/** Creates the error for a request that was never sent. */
export function neverSent(detail: string, options: FailureOptions = {}): ShardError {
  return new ShardError('rejected', withAddress(detail, options), describeFailure(detail, options));
}

/** @throws EtcdError if the response cannot be decoded */
export function decodeResponse<T>(
  decode: (message: Uint8Array) => T,
  message: Uint8Array,
  address?: string,
): T {
  try {
    return decode(message);
  } catch (cause) {
    const detail = `the response was not understood: ${(cause as Error).message}`;
    throw new EtcdError(-1, detail, { cause, ...(address !== undefined && { address }) });
  }
}

/** Creates the error for a request that was never sent because no member was reachable. */
export function noneReached(
  shard: string,
  addresses: readonly AddressFailure[],
  summary = 'no member can be reached',
): ShardError {
  const each = addresses.map(({ address, detail }) => `${address}: ${detail}`).join('; ');
  const detail = `${shard}: ${summary}${each === '' ? '' : ` (${each})`}`;
  return new ShardError('rejected', detail, { reason: addresses.at(0)?.reason ?? 'no_answer', addresses });
}

/** Creates the error for a failed login. The call that needed the token was not sent. */
export function loginFailed(shard: string, cause: unknown): ShardError {
  const known = cause instanceof ShardError;
  return new ShardError('rejected', `${shard}: authentication failed: ${(cause as Error).message}`, {
    cause,
    reason: known ? cause.reason : 'file',
    addresses: addressesOf(cause),
  });
}

/** @param address the address to use if the error has none */
export function addressesOf(error: unknown, address?: string): readonly AddressFailure[] {
  const { reason, addresses, message: detail } = error as Partial<ShardError> & Error;
  if (addresses !== undefined && addresses.length > 0) return addresses;
  return address === undefined ? [] : [{ address, reason: reason ?? 'other', detail }];
}

function withAddress(detail: string, { address }: FailureOptions): string {
  return address === undefined ? detail : `${address}: ${detail}`;
}

function describeFailure(detail: string, { address, cause, reason = reasonOf(detail) }: FailureOptions) {
  return { cause, reason, addresses: address === undefined ? [] : [{ address, reason, detail }] };
}
