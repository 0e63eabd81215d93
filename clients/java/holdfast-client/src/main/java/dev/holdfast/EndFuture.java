package dev.holdfast;

import dev.holdfast.internal.Daemons;

/** The result of {@link Held#ended}. It costs a thread only if the application has asked for it. */
final class EndFuture extends DaemonFuture<Void> {
  private final Claims claims;
  private volatile boolean isWanted;
  private volatile boolean isSignalled;

  /** All claims of a group may signal, and one task is enough. */
  private volatile boolean isCompleting;

  EndFuture(Claims claims) {
    this.claims = claims;
  }

  EndFuture observe() {
    isWanted = true;
    if (isDone()) {
      complete(null);
    }
    return this;
  }

  /** Completes the future in the background, because its callbacks may block. */
  void signal() {
    isSignalled = true;
    if (isWanted && !isCompleting && !super.isDone()) {
      Daemons.runDespiteFullHeap(() -> complete(null));
      isCompleting = true;
    }
  }

  /** Reads the clock, so it is right after a pause of the process. */
  @Override
  public boolean isDone() {
    return isSignalled || super.isDone() || claims.msLeft() == 0;
  }
}
