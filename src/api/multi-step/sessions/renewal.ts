/**
 * The result of renewing some stubs of a session. `until` is their earliest expiry, on this process's clock.
 * `forced` has the fencing tokens of their claims that were forced out.
 */
import { CODES } from '../../../platform/errors.ts';
import { Section } from '../../../protocol/binary/response.ts';
import { readForced } from '../../../protocol/binary/trailers.ts';
import { promisedUntil } from '../claim-times.ts';
import type { Reply } from '../internal-calls.ts';

export type Renewal =
  | {
      readonly result: 'renewed';
      readonly until: number;
      readonly locks: number;
      readonly forced: readonly number[];
    }
  | { readonly result: 'unreachable'; readonly until: number }
  | { readonly result: 'lost' };

export const NO_STUBS: Renewal = { result: 'renewed', until: Infinity, locks: 0, forced: [] };
export const UNREACHABLE: Renewal = { result: 'unreachable', until: Infinity };
export const LOST: Renewal = { result: 'lost' };

/** The worse result wins. */
export function combine(a: Renewal, b: Renewal): Renewal {
  if (a.result === 'lost' || b.result === 'lost') return LOST;
  const until = Math.min(a.until, b.until);
  if (a.result === 'unreachable' || b.result === 'unreachable') return { result: 'unreachable', until };
  const forced = b.forced.length === 0 ? a.forced : [...a.forced, ...b.forced];
  return { result: 'renewed', until, locks: a.locks + b.locks, forced };
}

/** Reads the response of one slot. Only the caller knows whether that slot must have a stub. */
export function renewalOfStub({ response, source }: Reply, receivedAt: number): Renewal {
  if (response.code === CODES.session_ended.wire) return NO_STUBS;
  if (response.code !== 0) return UNREACHABLE;
  const locks = response.sections & Section.queue ? response.queueLength : 0;
  const forced = readForced(source, response) ?? [];
  return { result: 'renewed', until: promisedUntil(response, receivedAt), locks, forced };
}
