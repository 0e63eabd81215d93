/** The result of an op. One object is reused for all ops. */
import { CODES, type ErrorCode } from '../platform/errors.ts';
import { SessionSlot, type SessionSlots } from './session-state/session-slots.ts';
import type { ClaimTable } from './table/claim-table.ts';

export class Outcome {
  /** HTTP status. Undefined while `queued` is not 0, because there is no final response yet. */
  status = 0;
  /** The error code's number in errors.ts, 0 = success. */
  code = 0;
  /**
   * The row that the response describes, 0 = none:
   * - acquire, renew, downgrade: the claim that was granted or changed, also by an earlier attempt
   * - lock_held, mode_conflict, get, verify: the oldest holder, or the claim that
   *   the op names
   * - ops on sessions and stubs: its row
   */
  row = 0;
  /** Of the claim in `row`, 0 = none. */
  fencingToken = 0;
  ttlMs = 0;
  /** Arm `row` when the round has been committed. */
  armable = false;
  /** Verify: the token belongs to a holder. */
  current = false;
  /** Release: how long the claim was held, in ms. */
  heldMs = 0;
  /** Release: it has ended a claim, and its caller may be told before the commit (early-release.ts). */
  isEarly = false;
  /** Effects were written. */
  changed = false;

  /** Acquire: its position in the queue (1 = next); 0 = it does not wait. */
  queued = 0;
  /** Force, stubEnd: the number of claims that ended. */
  released = 0;
  /**
   * Get, lock_held, mode_conflict: the number of visible holders and of waiters,
   * and the mode and limit in use.
   */
  holders = 0;
  queueLength = 0;
  mode = 0;
  limit = 0;
  /** Get, lock_held: the remaining lock delay in ms, 0 = no delay. */
  retryAfterMs = 0;
  /** sessionRenew, sessionGet, sessionEnd, widening: the session's slots. Valid until the next op. */
  sessionSlots: SessionSlots | undefined;
  /** For a wide session, if the sender knows those: the time since `SessionSlots.intactAt`. Otherwise -1. */
  sinceIntactMs = -1;
  /** sessionJoin: the former state of the slot; `pending` also for a new one. */
  slotState: SessionSlot = SessionSlot.pending;

  reset(): void {
    this.status = 0;
    this.code = 0;
    this.row = 0;
    this.fencingToken = 0;
    this.ttlMs = 0;
    this.armable = false;
    this.current = false;
    this.isEarly = false;
    this.changed = false;
    this.queued = 0;
    this.released = 0;
    this.holders = 0;
    this.queueLength = 0;
    this.mode = 0;
    this.limit = 0;
    this.retryAfterMs = 0;
    this.sessionSlots = undefined;
    this.sinceIntactMs = -1;
    this.slotState = SessionSlot.pending;
  }

  reject(code: ErrorCode): void {
    this.code = CODES[code].wire;
    this.status = CODES[code].status;
  }

  setClaim(claims: ClaimTable, row: number): void {
    this.row = row;
    this.fencingToken = claims.fencingToken(row);
    this.ttlMs = claims.ttlMs(row);
  }
}
