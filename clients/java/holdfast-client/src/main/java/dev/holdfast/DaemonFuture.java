package dev.holdfast;

import dev.holdfast.internal.Daemons;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/** A future whose asynchronous stages run even while the common pool is busy. */
class DaemonFuture<T> extends CompletableFuture<T> {
  @Override
  public Executor defaultExecutor() {
    return Daemons.POOL;
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    return new DaemonFuture<>();
  }
}
