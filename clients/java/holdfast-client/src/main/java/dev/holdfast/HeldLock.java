package dev.holdfast;

import dev.holdfast.internal.Json;
import java.util.List;

/** One claim on one lock. */
public final class HeldLock extends Held {
  private final Claim claim;

  HeldLock(Claim claim) {
    super(List.of(claim));
    this.claim = claim;
  }

  public String name() {
    return claim.grant.name;
  }

  /**
   * Returns a number that rises with each grant. Pass it to the resource, which must reject lower
   * ones than it has seen.
   */
  public long fencingToken() {
    return claim.fencingToken;
  }

  /** Returns the secret that renews and releases this claim. */
  public String lockToken() {
    return claim.grant.token;
  }

  /** Makes an exclusive lock shared. Stop writing first: it may take effect even if this throws. */
  public void downgrade() {
    throwIfEnded(List.of(claim));
    Connection connection = claim.grant.connection;
    var call = new Call("downgrade", name(), lockToken(), connection.settings.timeoutMs());
    var outcome = new Outcome<Void>(call.giveUpAt);
    call.handler =
        (response, error) -> {
          if (response.isGone()) {
            claim.lose(response.code());
          }
          outcome.settle(null, claim.msLeft() > 0 ? error : claim.error());
        };
    connection.await(call, outcome, () -> connection.submit(call));
  }

  /**
   * Stops the renewals and leaves the lock held, also when this object is closed. A client must
   * call {@link Holdfast#adopt} before the TTL ends.
   */
  public Handle detach() {
    if (claim.session != null) {
      throw new HoldfastException(
          "session_bound", "A lock in a session can't be detached", false, null);
    }
    var outcome = new Outcome<Handle>(claim.grant.connection.settings.giveUpAt());
    claim.grant.connection.loop.post(() -> claim.detach(outcome));
    return outcome.await();
  }

  @Override
  public String toString() {
    return "lock " + Json.write(name()) + " with fencing token " + fencingToken();
  }
}
