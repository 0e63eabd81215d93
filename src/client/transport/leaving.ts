/** Tells when a server that responds can't serve the client, so that another one should be tried. */
import { DELAY_MEMORY_MS, DELAY_MS, OVERDUE, OVERDUE_MS_MIN, OVERLOAD_MEMORY_MS } from '../limits.ts';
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
 * of the lock's time is left to one server, so that a service which is merely slow can finish. A server
 * that has rejected the renewal has nothing to finish.
 *
 * @param triedSince when the client last changed its server, or tried to
 */
export function isOverdue(call: Call, triedSince: number, now: number): boolean {
  const waitedMs = now - Math.max(call.firstSentAt, triedSince);
  // After a pause of this process, the response may only be unread. Ticks don't count such pauses.
  const mayBeUnread = (call.silentMs ?? Infinity) < OVERDUE_MS_MIN && !call.rejection;
  return call.sends > 0 && !mayBeUnread && waitedMs >= overdueMs(call) && !mustFinishHere(call, now);
}

/**
 * Finds the calls other than renewals that a server delays. A move discards the responses that are on their
 * way. So each one doubles the client's patience, and a service that is slow everywhere can still respond.
 */
export class Delays {
  /** When a server last responded with `overloaded`. */
  overloadedAt = -Infinity;
  #factor = 1;
  #leftAt = -Infinity;
  #leftFor: Call | undefined;

  /** If the retry was fast, the service is not slow. One connection of the pool was dead. */
  respondedOverHttp(call: Call): void {
    if (call !== this.#leftFor) return;
    this.#leftFor = undefined;
    if ((call.silentMs ?? 0) < delayMs(call)) this.#factor = 1;
  }

  /** Returns the call for which the client must leave its server now, if there is one. */
  reasonToLeave(calls: readonly Call[], now: number): Call | undefined {
    // A move would only carry the load to the next server.
    if (now - this.overloadedAt < OVERLOAD_MEMORY_MS) return undefined;
    if (now - this.#leftAt > DELAY_MEMORY_MS) this.#factor = 1;
    const delayed = calls.find((call) => this.#isDelayed(call) && !mustFinishHere(call, now));
    // A second copy of a forced release could end the claim of the next holder.
    const forbidsMove = (call: Call): boolean =>
      call.op === Op.force || (isRenewal(call) && mustFinishHere(call, now));
    if (!delayed || calls.some(forbidsMove)) return undefined;
    this.#factor *= 2;
    this.#leftAt = now;
    return (this.#leftFor = delayed);
  }

  #isDelayed(call: Call): boolean {
    return !isRenewal(call) && (call.silentMs ?? 0) >= this.#factor * delayMs(call);
  }
}

function delayMs(call: Call): number {
  return Math.min(DELAY_MS, overdueMs(call));
}

function overdueMs({ firstSentAt, giveUpAt }: Call): number {
  return Math.max(OVERDUE_MS_MIN, OVERDUE * (giveUpAt - firstSentAt));
}

/** Whether the server has yet to respond to the call, and half of the call's time beyond its wait is over. */
function mustFinishHere({ silentMs, firstSentAt, waitUntil, giveUpAt }: Call, now: number): boolean {
  return silentMs !== undefined && giveUpAt - now < now - Math.max(firstSentAt, waitUntil);
}
