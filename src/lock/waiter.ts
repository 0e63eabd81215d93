/** The clients that are notified about a wait or a claim. Kept in memory only. */

/** The firing that an acquire names. */
export interface WantedFiring {
  /** One character per byte. */
  readonly key: string;
  /** 0: none was given. */
  readonly keepMs: number;
}

/** The client that waits for a lock. Not in the journal, so the client has to reattach after a takeover. */
export interface Waiter {
  readonly connection: number;
  readonly attempt: number;
  /** The request's id. The response has the same id. */
  readonly id: number;
  /** OpFlag of the acquire. */
  readonly flags: number;
  readonly origin: number;
  /** Monotonic ms. */
  readonly receivedAt: number;
  /** The end of the grace period in which the client reattached, in monotonic ms. 0 = it was never detached. */
  readonly graceUntil: number;
  /** Only an attached waiter is granted, and its client names the firing again when it reattaches. */
  readonly firing?: WantedFiring | undefined;
  /** The wait lasts for ever by design: the client has marked it, or it is for a firing. */
  readonly isStandby: boolean;
}

/**
 * The client that gets events when a claim is lost or contended: the socket that
 * last acquired or renewed the claim.
 */
export interface Listener {
  /** The connection of the process that forwarded the op; 0: the client's socket is here. */
  readonly peer: number;
  /** The number of the client's socket in the process that it is connected to. */
  readonly origin: number;
}
