/**
 * Reasons why the process temporarily rejects requests. A restriction may still accept requests that renew or
 * release a lock.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { Kind } from '../../platform/op.ts';

export interface Restriction {
  readonly code: ErrorCode;
  /** The error's detail. If empty, the default message of the code is used. */
  readonly detail: string;
  /** Whether ops of this kind are still accepted. */
  allows(kind: number): boolean;
}

export const isRelease = (kind: number): boolean => kind === Kind.release || kind === Kind.sessionEnd;

/**
 * The process is shutting down. Its sockets stay open while it hands over its slots,
 * which may take longer than a short TTL. So it still accepts renewals, whichever
 * process owns the slot by now.
 */
export const DRAINING: Restriction = {
  code: 'draining',
  detail: '',
  allows: (kind) => kind === Kind.renew || kind === Kind.sessionRenew || isRelease(kind),
};

/** All slots have been handed over. Each socket closes as soon as its open requests have completed. */
export const CLOSING: Restriction = { code: 'draining', detail: '', allows: () => false };

/**
 * The request may have waited in a socket's buffer while the process was stalled (stale-requests.ts). Releases are
 * executed however late they are, because the client no longer relies on the lock.
 */
export const MAYBE_STALE: Restriction = {
  code: 'overloaded',
  detail:
    'This process was stalled, and the request may have waited since then. Nothing was done; send it again.',
  allows: isRelease,
};
