/** Describes in plain words why a shard is unavailable. */
import { ShardError, type AddressFailure, type ShardReason } from './store.ts';

export interface Outage {
  /** A short reason without addresses, safe to show to any client. */
  readonly reason: string;
  /** The reason for each address, for the log. */
  readonly detail: string;
  /** Set if nothing is wrong: the shard only waits after a recovery, until this time (monotonic ms). */
  readonly endsAt?: number | undefined;
}

/** docs/operating/running.md explains how to fix each of them. */
const REASON_TEXT: Readonly<Record<ShardReason, string>> = {
  refused: 'connection refused',
  name_not_found: 'host name not found',
  no_answer: 'no response',
  unavailable: 'etcd is unavailable',
  certificate: 'certificate rejected',
  wrong_password: 'wrong user name or password',
  login_required: 'a user name is needed',
  not_allowed: 'the user lacks rights',
  no_quorum: 'no quorum',
  learner: 'the member is a learner',
  wrong_cluster: 'the member belongs to another cluster',
  not_understood: 'the server is not etcd, or http is used instead of https',
  file: 'a file cannot be used',
  full: 'out of space',
  slow_disk: 'a write timed out',
  too_large: 'a message exceeds a size limit',
  invalid: 'the request is invalid',
  halted: 'halted, because its data went back in time',
  no_cluster: 'no owner has created the cluster: if it is new, run holdfast shards init',
  other_layout: 'the cluster or its places have changed: restart this process',
  other: 'unexpected error',
};

/**
 * For these reasons, the description includes the original error, because the short reason doesn't show
 * how to fix it.
 */
const WITH_DETAIL: ReadonlySet<ShardReason> = new Set([
  'certificate',
  'not_allowed',
  'not_understood',
  'file',
  'slow_disk',
  'too_large',
  'invalid',
  'unavailable',
  'other',
]);

export function outageOf(error: unknown): Outage {
  if (!(error instanceof ShardError)) return { reason: REASON_TEXT.other, detail: String(error) };
  const { reason, message: detail } = error;
  const failures = error.addresses.length === 0 ? [{ address: '', reason, detail }] : error.addresses;
  return {
    reason: [...new Set(failures.map((failure) => REASON_TEXT[failure.reason]))].join(', '),
    detail: failures.map(describe).join('; '),
  };
}

/** Returns the cause of a failure in one line. */
export function causeOf(error: unknown): string {
  return error instanceof ShardError ? outageOf(error).detail : (error as Error).message;
}

function describe({ address, reason, detail }: AddressFailure): string {
  const words = WITH_DETAIL.has(reason) ? `${REASON_TEXT[reason]} (${detail})` : REASON_TEXT[reason];
  return address === '' ? words : `${address}: ${words}`;
}

/** Formats a size for messages about the space of a store. */
export function formatMib(bytes: number): string {
  return `${Math.round(bytes / 1024 ** 2)} MiB`;
}
