/**
 * Reasons why the process refuses requests for a time. Some kinds of requests are
 * accepted all the same: those that keep a lock or release it.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { Kind } from '../../platform/op.ts';

export interface Restriction {
  readonly code: ErrorCode;
  /** More than the code says; empty: the text of the code. */
  readonly detail: string;
  /** Whether ops of this kind are still accepted. */
  allows(kind: number): boolean;
}

const givesBack = (kind: number): boolean => kind === Kind.release || kind === Kind.sessionEnd;

/**
 * The process is shutting down. Its sockets stay open while it hands over its slots,
 * which may take longer than a short TTL. So it still accepts renewals, whichever
 * process owns the slot by now.
 */
export const DRAINING: Restriction = {
  code: 'draining',
  detail: '',
  allows: (kind) => kind === Kind.renew || kind === Kind.sessionRenew || givesBack(kind),
};

/** All slots are handed over. Each socket closes as soon as its open requests are answered. */
export const CLOSING: Restriction = { code: 'draining', detail: '', allows: () => false };

/**
 * The request may have waited in a socket's buffer while the process was stalled
 * (stalls.ts). Releases are carried out however late they are: nobody relies on that
 * lock any more.
 */
export const MAYBE_STALE: Restriction = {
  code: 'overloaded',
  detail:
    'This process was stalled, and the request may have waited since then. Nothing was done; send it again.',
  allows: givesBack,
};
