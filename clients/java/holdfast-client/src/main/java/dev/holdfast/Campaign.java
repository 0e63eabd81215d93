package dev.holdfast;

import java.util.function.Supplier;

/** Elects a leader again after each loss. It runs on the caller's thread. */
final class Campaign {
  private Campaign() {}

  static <T extends Held, E extends Exception> void run(
      Supplier<T> elect, Connection connection, Leader<? super T, E> leader)
      throws E, InterruptedException {
    boolean wasLost = true;
    while (wasLost) {
      T term = win(elect, connection);
      var watch = new InterruptWatch();
      try {
        wasLost = lead(term, leader);
      } finally {
        watch.stop();
        end(term);
      }
      if (wasLost && watch.wasInterrupted()) {
        var unused = Thread.interrupted();
        throw new InterruptedException();
      }
    }
  }

  private static <T extends Held> T win(Supplier<T> elect, Connection connection)
      throws InterruptedException {
    while (true) {
      try {
        return HoldfastException.interruptibly(elect);
      } catch (LockLostException e) {
        connection.warn("A campaign lost one lock while it waited for another: " + e.getMessage());
      }
    }
  }

  /** Returns whether the term was lost. */
  private static <T extends Held, E extends Exception> boolean lead(
      T term, Leader<? super T, E> leader) throws E, InterruptedException {
    try (var scope = term.interruptOnLoss()) {
      leader.lead(term);
    } catch (Exception e) {
      if (term.loss() == null) {
        throw e;
      }
      // Libraries wrap an interrupt in exceptions of their own, so the type says nothing.
      term.warn("A leader stopped after its loss with " + e);
    }
    return term.loss() != null;
  }

  private static void end(Held term) {
    try {
      term.close();
    } catch (LockLostException e) {
      term.warn("A term as the leader is over: " + e.getMessage());
    }
  }
}
