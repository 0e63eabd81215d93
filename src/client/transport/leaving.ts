/** Tells when a server that responds can't serve the client, so that another one should be tried. */
import { OVERDUE, OVERDUE_MS_MIN } from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import type { Call } from './call.ts';

const CUT_OFF = ['shard_unavailable', 'outcome_unknown', 'moving'];

export function isRenewal({ op }: Call): boolean {
  return op === Op.renew || op === Op.sessionKeepAlive;
}

/** Whether another server might not have responded with this error. */
export function cannotServe(call: Call, code: string): boolean {
  return CUT_OFF.includes(code) || (code === 'internal' && isRenewal(call));
}

/**
 * A server may hold a renewal for longer than its lock lasts, and still respond to pings. The second half
 * of the lock's time is left to one server, so that a service which is merely slow can finish.
 *
 * @param triedSince when the client last changed its server, or tried to
 */
export function isOverdue({ sends, firstSentAt, giveUpAt }: Call, triedSince: number, now: number): boolean {
  const spanMs = giveUpAt - firstSentAt;
  const waitedMs = now - Math.max(firstSentAt, triedSince);
  return sends > 0 && waitedMs >= Math.max(OVERDUE_MS_MIN, OVERDUE * spanMs) && giveUpAt - now >= spanMs / 2;
}
