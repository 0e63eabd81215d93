package dev.holdfast;

import dev.holdfast.internal.Json;

/**
 * A lock or session can't be trusted any more. After an expiry, the cause says why renewal failed.
 */
public final class LockLostException extends HoldfastException {
  private static final long serialVersionUID = 1;

  private final String reason;
  private final boolean workReturned;

  /** The name of a session is empty. */
  LockLostException(String name, String reason, HoldfastException cause) {
    super(
        "lock_lost",
        (name.isEmpty() ? "The session" : "The lock " + Json.write(name))
            + " is not held any more: "
            + reason.replace('_', ' ')
            + (cause == null ? "" : ". " + cause.getMessage()),
        false,
        cause);
    this.reason = reason;
    this.workReturned = false;
  }

  private LockLostException(String message, String reason, Throwable cause, boolean workReturned) {
    super("lock_lost", message, false, cause);
    this.reason = reason;
    this.workReturned = workReturned;
  }

  /** Returns this loss as one that was found after the work had returned. */
  LockLostException afterReturn() {
    String message = getMessage() + ". Its work has returned, so its effects may stand";
    return new LockLostException(message, reason, getCause(), true);
  }

  /** Returns this loss as the failure of a job that has passed it on from a nested call. */
  LockLostException passedOn() {
    return new LockLostException("A nested job or block has lost its lock", reason, this, false);
  }

  /**
   * Returns whether the job of {@link LockRequest#once}, or the {@code try} block of a lock, has
   * returned. Its effects may stand.
   */
  public boolean workReturned() {
    return workReturned;
  }

  /**
   * Returns "expired", "forced", "not_held", "session_ended", "closed", "cancelled" for a firing,
   * "released" or "detached".
   */
  public String reason() {
    return reason;
  }
}
