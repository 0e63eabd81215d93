/**
 * How the machine notifies the worker of events that concern clients other than the op's sender.
 * The calls are synchronous, in the order of the decisions, and must not call back into the
 * machine.
 */
import type { ErrorCode } from '../platform/errors.ts';
import type { Slot } from './slot.ts';
import type { Listener, Waiter } from './waiter.ts';

export type { Listener, Waiter };

/** The status codes of `lost` and `contended` events in the client protocols. */
export const LostEvent = { expired: 102, forced: 103, sessionEnded: 104 } as const;
export type LostEvent = (typeof LostEvent)[keyof typeof LostEvent];

/** What the records of firings need from outside their slot. */
export interface JobRoom {
  /** How much of the room for records is in use, from 0 to about 1. */
  fullness(): number;
  /** An op has changed records. The arguments are by how much they have grown. */
  changed(memoryBytes: number, storedBytes: number): void;
  /** A firing of this job was rejected for lack of room. */
  rejected(jobKey: string, fullness: number): void;
}

export interface MachineObserver {
  readonly jobRoom: JobRoom;
  /** Ms since 1970, for the times that the records of firings show. */
  wallMs(): number;
  /**
   * A waiter was granted the lock. Its TTL starts when the open round has been
   * committed: the worker then arms the row, as after an op with `armable`. A claim
   * that is bound to a session (see `claims.hasOwnTime(row)`) is not armed.
   */
  granted(slot: Slot, row: number, waiter: Waiter): void;
  /** A wait ended without a grant. Called before `row` is removed. */
  rejected(slot: Slot, waiter: Waiter, code: ErrorCode, row: number): void;
  /**
   * A claim ended without a release by its holder. Called before the row is
   * removed, and only for claims with a listener.
   */
  lost(slot: Slot, row: number, listener: Listener, event: LostEvent): void;
  /** A granted claim ends because its TTL, or its session's, has run out. Called before the row is removed. */
  expired(slot: Slot, row: number): void;
  /** A client began to wait for the lock. Called once for each holder that has a listener. */
  contended(slot: Slot, row: number, listener: Listener): void;
  /** The result of a get of this key has changed. Called only while `slot.extras.watched` has the key. */
  changed(slot: Slot, key: string): void;
  /**
   * A row other than the op's needs its TTL started when the open round commits: a new stub, or a
   * confirmed claim of an atomic batch. The worker arms it like a grant, with `claims.ttlMs(row)`,
   * before it fills in the times of the round's responses.
   */
  needsArming(slot: Slot, row: number): void;
  /** A session's stub expires with claims. Called before it is removed. */
  stubExpired(slot: Slot, stub: number, now: number): void;
  /**
   * The worker must call `expire` for this row at `at` (monotonic ms). The row is a waiter or a
   * lock delay.
   */
  scheduleExpiry(slot: Slot, row: number, at: number): void;
}
