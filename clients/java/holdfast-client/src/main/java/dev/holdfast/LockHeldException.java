package dev.holdfast;

import dev.holdfast.internal.Json;
import java.util.Optional;

/** Another claim holds the lock. The code is "wait_timeout" after a wait, else "lock_held". */
public final class LockHeldException extends HoldfastException {
  private static final long serialVersionUID = 1;

  private final int queueLength;

  LockHeldException(String name, Message response, boolean hasWaited) {
    super(
        hasWaited ? "wait_timeout" : "lock_held",
        "The lock "
            + Json.write(name)
            + " is "
            + stateOf(response)
            + (hasWaited ? ", and the wait is over" : ""),
        response);
    this.queueLength = (int) response.number("queueLength");
  }

  /** Returns the oldest holder. There is none during a lock delay. */
  @Override
  public Optional<LockState.Holder> holder() {
    return super.holder();
  }

  public int queueLength() {
    return queueLength;
  }

  private static String stateOf(Message response) {
    if (!response.has("holder") && response.has("delayEndsInMs")) {
      return "delayed for " + response.number("delayEndsInMs") + " ms";
    }
    String owner = response.object("holder").string("owner");
    return owner.isEmpty() ? "held" : "held by " + Json.write(owner);
  }
}
