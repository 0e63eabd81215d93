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
 * Finds the calls that a server delays. A move discards most responses that are on their way, so it helps only if
 * the server is stuck, and harms if the service is slow everywhere.
 */
export class Delays {
  /** When a server last responded with `overloaded`. */
  overloadedAt = -Infinity;
  /** The longest time that a recent renewal took to succeed. It counts until `#slowUntil`. */
  #slowMs = 0;
  #slowUntil = -Infinity;
  /** Doubles with each move for a call that is not a renewal. */
  #factor = 1;
  #leftAt = -Infinity;
  #leftFor: Call | undefined;

  /** A renewal that succeeds late shows that the service is slow. That holds until the lock's next renewal. */
  renewed({ sentAt, firstSentAt, giveUpAt }: Call, now: number): void {
    const tookMs = now - sentAt;
    if (tookMs < OVERDUE_MS_MIN) return;
    this.#slowMs = now < this.#slowUntil ? Math.max(this.#slowMs, tookMs) : tookMs;
    this.#slowUntil = Math.max(this.#slowUntil, now + Math.min(DELAY_MEMORY_MS, giveUpAt - firstSentAt));
  }

  /**
   * Returns the renewal for which the client must leave its server now, if there is one. A server may hold a renewal
   * for longer than its lock lasts, and still respond to pings. The second half of the lock's time is left to one
   * server, so that a service which is merely slow can finish, and no lock with more time may cut that short. A
   * server that has rejected the renewal has nothing to finish.
   *
   * @param triedSince when the client last changed its server, or tried to
   */
  overdue(calls: readonly Call[], triedSince: number, now: number): Call | undefined {
    const renewals = calls.filter(isRenewal);
    let finishBy = Infinity;
    for (const call of renewals) if (mustFinishHere(call, now)) finishBy = Math.min(finishBy, call.giveUpAt);
    return renewals.find((call) => call.giveUpAt < finishBy && this.#isOverdue(call, triedSince, now));
  }

  /** If the retry was fast, the service is not slow. One connection of the pool was dead. */
  respondedOverHttp(call: Call): void {
    if (call !== this.#leftFor) return;
    this.#leftFor = undefined;
    if ((call.silentMs ?? 0) < delayMs(call)) this.#factor = 1;
  }

  /** Like `overdue`, for the other calls. */
  reasonToLeave(calls: readonly Call[], now: number): Call | undefined {
    // A move would only carry the load to the next server.
    if (now - this.overloadedAt < OVERLOAD_MEMORY_MS) return undefined;
    if (now - this.#leftAt > DELAY_MEMORY_MS) this.#factor = 1;
    const delayed = calls.find((call) => this.#isDelayed(call, now) && !mustFinishHere(call, now));
    // A second copy of a forced release could end the claim of the next holder.
    const forbidsMove = (call: Call): boolean =>
      call.op === Op.force || (isRenewal(call) && mustFinishHere(call, now));
    if (!delayed || calls.some(forbidsMove)) return undefined;
    this.#factor *= 2;
    this.#leftAt = now;
    return (this.#leftFor = delayed);
  }

  #isOverdue(call: Call, triedSince: number, now: number): boolean {
    const waitedMs = now - Math.max(call.firstSentAt, triedSince);
    // After a pause of this process, the response may only be unread. Ticks don't count such pauses.
    const mayYetCome = (call.silentMs ?? Infinity) < Math.max(OVERDUE_MS_MIN, this.#patienceMs(now));
    return call.sends > 0 && waitedMs >= overdueMs(call) && (!mayYetCome || call.rejection !== undefined);
  }

  /** Nobody waits for a ping, and a server that ignores it is found to be silent. */
  #isDelayed(call: Call, now: number): boolean {
    if (isRenewal(call) || call.op === Op.ping) return false;
    return (call.silentMs ?? 0) >= Math.max(this.#factor * delayMs(call), this.#patienceMs(now));
  }

  #patienceMs(now: number): number {
    return now < this.#slowUntil ? 2 * this.#slowMs : 0;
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
