/**
 * The kinds and flags of rows. Flags are the high half of the word at offset 52
 * (row-layout.ts). Nearly all rows have the value 0: an exclusive claim without any
 * optional field.
 */

export const RowKind = {
  claim: 0,
  /** Waits in the queue of its lock. */
  waiter: 1,
  /** A session, in its own slot. */
  session: 2,
  /**
   * Represents a session, or an atomic batch, in a slot that has claims of it. The
   * claims end with the stub.
   */
  stub: 3,
  batch: 4,
  /** A lock delay after the end of a claim: nobody gets the lock until it is over. */
  delay: 5,
} as const;
export type RowKind = (typeof RowKind)[keyof typeof RowKind];

export const RowFlag = {
  kind: 0x0007,
  /** The mode, as in op.ts, in units of MODE_UNIT. */
  mode: 0x0018,
  /** The claim has an Idempotency-Key or a firing. Its end is remembered with the keyed tokens. */
  keyed: 0x0020,
  principal: 0x0040,
  /** The row is or was a waiter with an attached or silent client. */
  extras: 0x0080,
  /** The row is found by its number, not by its key: it is a stub, or not the first row of its lock. */
  byNumber: 0x0100,
  /** Its lock has a ContendedLock. */
  contendedLock: 0x0200,
  /** A client is notified when the claim is lost: see listeners.ts. */
  listener: 0x0400,
  /** The row has a semaphore's limit in its extra words. */
  options: 0x0800,
  /** A server or client may have sent the row's acquire more than once. In memory only. */
  resent: 0x1000,
  /** The row has a lock delay in its extra words. */
  lockDelay: 0x2000,
  /** The row is bound to the stub of a session. */
  bound: 0x4000,
  /**
   * The row is a pending part of an atomic batch, and bound to its stub. With
   * either of the two highest bits, the times are those of the stub.
   */
  pending: 0x8000,
} as const;

export const MODE_UNIT = 0x0008;

/** The flags that a plain row doesn't have. */
export const NOT_PLAIN_FLAGS = 0xffff & ~(RowFlag.listener | RowFlag.resent);
/** The flags that a simple claim doesn't have: the only row of its lock, without a batch or an Idempotency-Key. */
export const NOT_SIMPLE_FLAGS =
  NOT_PLAIN_FLAGS &
  ~(RowFlag.principal | RowFlag.mode | RowFlag.options | RowFlag.lockDelay | RowFlag.extras | RowFlag.bound);

/** Why a claim, session or stub ended. Sessions and stubs use only the first two reasons. */
export const EndReason = { released: 1, expired: 2, forced: 3, sessionEnded: 4 } as const;
export type EndReason = (typeof EndReason)[keyof typeof EndReason];

/** Why a waiter left the queue. `lost`: its client did not reattach after a takeover. */
export const WithdrawReason = { released: 1, cancelled: 2, timedOut: 3, lost: 4 } as const;
export type WithdrawReason = (typeof WithdrawReason)[keyof typeof WithdrawReason];
