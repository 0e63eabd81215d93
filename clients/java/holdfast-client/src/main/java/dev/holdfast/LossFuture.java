package dev.holdfast;

import java.util.concurrent.CompletableFuture;

/** The result of one call of {@link Held#lost}. */
final class LossFuture extends DaemonFuture<LockLostException> {
  final LossObservers.Entry entry;
  private final LossObservers observers;
  private volatile CompletableFuture<?> newestStage;

  LossFuture(LossObservers observers, long sequence) {
    this.observers = observers;
    entry = new LossObservers.Entry(this, sequence);
  }

  /** Runs the application's callbacks, so the event loop must not call it. */
  void completeIfLost() {
    // A future that was cancelled tells the holder nothing.
    LockLostException loss = isCompleted() ? null : observers.loss();
    if (loss != null) {
      complete(loss);
    }
  }

  boolean isCompleted() {
    return super.isDone();
  }

  /** A stage is created before it counts as a dependent. */
  boolean hasDependents() {
    CompletableFuture<?> stage = newestStage;
    return (stage != null && !stage.isDone()) || getNumberOfDependents() > 0;
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    CompletableFuture<U> stage = super.newIncompleteFuture();
    newestStage = stage;
    entry.pinned = this;
    return stage;
  }

  /** Reads the clock, so it is right after a pause of the process. */
  @Override
  public boolean isDone() {
    return isCompleted() || observers.loss() != null;
  }

  @Override
  public LockLostException getNow(LockLostException valueIfAbsent) {
    completeIfLost();
    return super.getNow(valueIfAbsent);
  }
}
