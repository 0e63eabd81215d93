package dev.holdfast;

import java.util.List;

/** The result of {@link Held#lost}. */
final class LossFuture extends DaemonFuture<LockLostException> {
  private final List<Claim> claims;

  LossFuture(List<Claim> claims) {
    this.claims = claims;
  }

  /** Runs the application's callbacks, so the event loop must not call it. */
  void completeIfLost() {
    for (Claim claim : claims) {
      LockLostException loss = claim.loss();
      if (loss != null) {
        complete(loss);
        return;
      }
    }
  }

  boolean isCompleted() {
    return super.isDone();
  }

  /** Reads the clock, so it is right after a pause of the process. */
  @Override
  public boolean isDone() {
    return isCompleted() || claims.stream().anyMatch(claim -> claim.loss() != null);
  }

  @Override
  public LockLostException getNow(LockLostException valueIfAbsent) {
    completeIfLost();
    return super.getNow(valueIfAbsent);
  }
}
