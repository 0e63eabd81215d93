/**
 * Writes an op's notifications for other clients (lock/machine-observer.ts) as responses
 * of the open round. So nobody learns of anything before it is committed, and one
 * commit both releases a lock and grants it to the next waiter.
 *
 *   granted, rejected   the final response to a waiter
 *   lost, contended     events to the holder of the claim
 *   changed             new states for watchers, written when the round is sent (watches.ts)
 */
import { latin1 } from '../../../lock/latin1.ts';
import { delayLeftMs, oldestHolder, queueLength } from '../../../lock/lock-view.ts';
import type {
  JobRoom,
  Listener,
  LostEvent,
  Waiter,
  MachineObserver,
} from '../../../lock/machine-observer.ts';
import type { Slot } from '../../../lock/slot.ts';
import { CODES, type ErrorCode } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { WorkerCounters } from '../../../platform/metrics/counters.ts';
import { Kind } from '../../../platform/op.ts';
import {
  OpResponse,
  Event,
  HOLDER_EXPIRES_AT,
  Section,
  writeResponse,
} from '../../../protocol/binary/response.ts';
import { ERROR_DETAILS } from '../../../protocol/error-details.ts';
import type { Rejected } from '../../channel/rejected.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import type { Activity } from '../activity/activity.ts';
import type { Expiry } from '../slots/expiry.ts';
import type { ServedSlots } from '../slots/served-slots.ts';
import { describeClaim, describeDelay, describeHolder, describeName, describeToken } from './describe.ts';
import { type Recipient, type Round, ResponseFlag } from './round.ts';
import { countExpiry, countWaitTimeout } from './timeouts.ts';
import { Watches } from './watches.ts';

export interface NotificationHost extends WorkerWith<'clock' | 'counters'> {
  readonly activity: Activity;
  readonly rejected: Rejected | undefined;
  readonly served: ServedSlots;
  readonly expiry: Expiry;
}

/** The id of responses that belong to no request. */
export const NO_REQUEST = 0xffff_ffff;

const response = new OpResponse();
/** A binary client that doesn't know the code can still show this. */
const CANCELLED_BY_ADMIN = new TextEncoder().encode(ERROR_DETAILS.cancelled_by_admin);

/** Reused for every response, because rounds copy its fields. */
class ReusedRecipient implements Recipient {
  connection = 0;
  id = 0;
  kind: Kind = Kind.acquire;
  slot = 0;
  receivedAt = 0;
  since = 0;
}

export class NotificationWriter implements MachineObserver {
  readonly watches = new Watches();
  readonly counters: WorkerCounters;
  readonly activity: Activity;
  readonly jobRoom: JobRoom;
  /** The open round and the current time. Set both before calling the machine. */
  round: Round;
  now = 0;
  /** undefined: there is no audit trail. */
  readonly rejectedRequests: Rejected | undefined;
  private readonly host: NotificationHost;
  private readonly to = new ReusedRecipient();

  constructor(host: NotificationHost, round: Round, jobRoom: JobRoom) {
    this.host = host;
    this.jobRoom = jobRoom;
    this.counters = host.counters;
    this.activity = host.activity;
    this.rejectedRequests = host.rejected;
    this.round = round;
  }

  wallMs(): number {
    return this.host.clock.wallMs();
  }

  granted(slot: Slot, row: number, waiter: Waiter): void {
    const { round } = this;
    const { claims } = slot;
    response.id = waiter.id;
    response.status = 201;
    response.code = 0;
    let flags = ResponseFlag.hasEffect | describeClaim(response, slot, row, waiter.flags);
    if (claims.hasOwnTime(row)) flags |= ResponseFlag.startsTtl;
    const start = writeResponse(round.responses, response);
    const i = round.addFor(this.recipientOf(slot, waiter), 0, flags, start);
    round.setClaim(i, row, claims.fencingToken(row), claims.effectiveTtlMs(row), claims.promisedUntil(row));
    this.counters.recordWait(this.now - waiter.receivedAt);
    this.activity.grantedRow(slot, row);
  }

  rejected(slot: Slot, waiter: Waiter, code: ErrorCode, row: number): void {
    const { round } = this;
    const { status, wire } = CODES[code];
    response.id = waiter.id;
    response.status = status;
    response.code = wire;
    response.sections = 0;
    let flags = 0;
    const holder = code === 'wait_timeout' ? oldestHolder(slot, row) : 0;
    if (code === 'wait_timeout') {
      if (!waiter.isStandby) countWaitTimeout(round.timeouts, slot, row);
      flags = describeHolder(response, slot, holder);
      // Exclude this waiter, whose row still exists.
      response.queueLength = queueLength(slot, row) - 1;
      response.retryAfterMs = LIMITS.retryAfterMs;
      const delayMs = delayLeftMs(slot, row, this.now);
      if (delayMs > 0) describeDelay(response, delayMs, holder !== 0);
    } else if (code === 'cancelled_by_admin') {
      response.sections = Section.detail;
      response.detailBytes = CANCELLED_BY_ADMIN;
      response.detailAt = 0;
      response.detailLength = CANCELLED_BY_ADMIN.length;
    }
    const start = writeResponse(round.responses, response);
    const i = round.addFor(this.recipientOf(slot, waiter), wire, flags, start);
    if (flags !== 0) round.setRow(i, holder, response.fencingToken, start + HOLDER_EXPIRES_AT);
  }

  lost(slot: Slot, row: number, listener: Listener, event: LostEvent): void {
    response.sections = 0;
    describeToken(response, slot, row);
    this.writeEvent(slot, row, listener, event);
  }

  expired(slot: Slot, row: number): void {
    countExpiry(this.round.timeouts, slot, row);
  }

  contended(slot: Slot, row: number, listener: Listener): void {
    response.sections = 0;
    this.writeEvent(slot, row, listener, Event.contended);
  }

  changed(slot: Slot, key: string): void {
    this.watches.changed(slot, key);
  }

  needsArming(slot: Slot, row: number): void {
    const { claims } = slot;
    const fencingToken = claims.fencingToken(row);
    this.round.ttlStarts.push({ slot: slot.number, row, fencingToken, ttlMs: claims.ttlMs(row) });
  }

  stubExpired(slot: Slot, stub: number, now: number): void {
    this.round.lostSessions.set(latin1(slot.bytes, slot.keyAt(stub), slot.keyLength(stub)), now);
  }

  scheduleExpiry(slot: Slot, row: number, at: number): void {
    if (this.host.served.owned[slot.number]?.slot === slot) this.host.expiry.schedule(slot.arena, row, at);
  }

  /**
   * Writes an event about the claim in `row` to its holder's socket, or to the process that has
   * this socket.
   */
  private writeEvent(slot: Slot, row: number, listener: Listener, event: number): void {
    const { round, to } = this;
    describeName(response, slot, row);
    to.connection = listener.peer || listener.origin;
    to.id = listener.peer === 0 ? NO_REQUEST : listener.origin;
    to.slot = slot.number;
    to.receivedAt = this.now;
    to.since = Infinity;
    response.id = to.id;
    response.status = event;
    response.code = 0;
    round.addFor(to, 0, ResponseFlag.isEvent, writeResponse(round.responses, response));
  }

  /** The request timeout of the response counts from now, however long the client has waited. */
  private recipientOf(slot: Slot, waiter: Waiter): Recipient {
    const { to } = this;
    to.connection = waiter.connection;
    to.id = waiter.id;
    to.kind = Kind.acquire;
    to.slot = slot.number;
    to.receivedAt = waiter.receivedAt;
    to.since = this.now;
    return to;
  }
}
