package dev.holdfast;

import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/** Elects a leader again after each loss. It runs on the caller's thread. */
final class Campaign<T extends Held, E extends Exception> {
  private final Supplier<T> elect;
  private final Connection connection;
  private final CompletableFuture<?> stop;
  private final Leader<? super T, E> leader;

  Campaign(
      Supplier<T> elect,
      Connection connection,
      CompletableFuture<?> stop,
      Leader<? super T, E> leader) {
    this.elect = elect;
    this.connection = connection;
    this.stop = stop;
    this.leader = leader;
  }

  void run() throws E, InterruptedException {
    boolean wasLost = true;
    while (wasLost && !stop.isDone()) {
      // Completing this removes the callbacks from the stop, which may outlast many leaderships.
      var over = new CompletableFuture<Void>();
      CompletableFuture<?> stopped = CompletableFuture.anyOf(stop, over).handle((value, e) -> null);
      try (var scope = InterruptScope.onStop(stop, stopped)) {
        wasLost = winAndLead(stopped);
      } catch (InterruptedException e) {
        if (!stop.isDone()) {
          throw e;
        }
      } finally {
        over.complete(null);
      }
    }
  }

  /** Returns whether the leadership was lost. */
  private boolean winAndLead(CompletableFuture<?> stopped) throws E, InterruptedException {
    T leadership = win();
    leadership.claims().forEach(claim -> claim.isInBlock = true);
    var watch = new InterruptWatch(leadership::signalEnd);
    boolean wasLost;
    try {
      var _ = stopped.thenRun(leadership::signalEnd);
      wasLost = lead(leadership);
    } finally {
      watch.stop();
      end(leadership);
    }
    if (wasLost && watch.wasInterrupted()) {
      var _ = Thread.interrupted();
      throw new InterruptedException();
    }
    return wasLost;
  }

  private T win() throws InterruptedException {
    while (true) {
      try {
        return HoldfastException.interruptibly(elect);
      } catch (LockLostException e) {
        connection.warn("A campaign lost one lock while it waited for another: " + e.getMessage());
      }
    }
  }

  /** Returns whether the leadership was lost. */
  private boolean lead(T leadership) throws E, InterruptedException {
    try (var scope = leadership.interruptOnLoss()) {
      leader.lead(leadership);
    } catch (Exception e) {
      // Libraries wrap an interrupt in exceptions of their own, so the type says nothing.
      if (leadership.loss() != null) {
        leadership.warn("A leader stopped after its loss with " + e);
      } else if (stop.isDone() && !(e instanceof InterruptedException)) {
        leadership.warn("A leader whose campaign was cancelled stopped with " + e);
      } else {
        throw e;
      }
    }
    return leadership.loss() != null;
  }

  private static void end(Held leadership) {
    try {
      leadership.releaseOrWarn();
    } catch (LockLostException e) {
      leadership.warn("A leadership is over: " + e.getMessage());
    }
  }
}
