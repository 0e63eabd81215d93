package dev.holdfast;

import java.util.Collection;
import java.util.List;

/** Any number of locks that one keep-alive renews. Closing the session releases them all. */
public final class Session extends Held {
  private final Keeper keeper;
  private final Claim claim;

  Session(Keeper keeper, Claim claim) {
    super(List.of(claim));
    this.keeper = keeper;
    this.claim = claim;
  }

  /** Like {@link Holdfast#lock}, but the lock has the session's TTL and ends with it. */
  public LockRequest<HeldLock> lock(String name) {
    return LockRequest.ofOne(keeper, claim, name);
  }

  /** Like {@link Holdfast#lockAll}, but the locks have the session's TTL and end with it. */
  public LockRequest<LockGroup> lockAll(Collection<String> names) {
    return LockRequest.ofAll(keeper, claim, names);
  }

  @Override
  public String toString() {
    return "a session";
  }
}
