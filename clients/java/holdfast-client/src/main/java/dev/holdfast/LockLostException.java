package dev.holdfast;

import dev.holdfast.internal.Json;

/**
 * A lock or session can't be trusted any more. After an expiry, the cause says why renewal failed.
 */
public final class LockLostException extends HoldfastException {
  private static final long serialVersionUID = 1;

  private final String reason;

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
  }

  /**
   * Returns "expired", "forced", "not_held", "session_ended", "closed", "released" or "detached".
   */
  public String reason() {
    return reason;
  }
}
