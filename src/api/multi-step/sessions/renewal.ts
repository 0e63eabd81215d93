/** The result of renewing some stubs of a session. `until` is their earliest expiry, on this process's clock. */
import { CODES } from '../../../platform/errors.ts';
import { type OpResponse, Section } from '../../../protocol/binary/response.ts';
import { promisedUntil } from '../claim-times.ts';

export type Renewal =
  | { readonly result: 'renewed'; readonly until: number; readonly locks: number }
  | { readonly result: 'unreachable'; readonly until: number }
  | { readonly result: 'lost' };

export const NO_STUBS: Renewal = { result: 'renewed', until: Infinity, locks: 0 };
export const UNREACHABLE: Renewal = { result: 'unreachable', until: Infinity };
export const LOST: Renewal = { result: 'lost' };

/** The worse result wins. */
export function combine(a: Renewal, b: Renewal): Renewal {
  if (a.result === 'lost' || b.result === 'lost') return LOST;
  const until = Math.min(a.until, b.until);
  if (a.result === 'unreachable' || b.result === 'unreachable') return { result: 'unreachable', until };
  return { result: 'renewed', until, locks: a.locks + b.locks };
}

/** Reads the response of one slot. Only the caller knows whether that slot must have a stub. */
export function renewalOfStub(response: OpResponse, receivedAt: number): Renewal {
  if (response.code === CODES.session_ended.wire) return NO_STUBS;
  if (response.code !== 0) return UNREACHABLE;
  const locks = response.sections & Section.queue ? response.queueLength : 0;
  return { result: 'renewed', until: promisedUntil(response, receivedAt), locks };
}
