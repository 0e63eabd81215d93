package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.HashSet;
import java.util.Queue;
import java.util.Set;

/**
 * The leases whose release is expected or not confirmed yet. It runs on the event loop.
 *
 * <p>While there are any, a shutdown hook gives them a short time. Waiting in {@link Keeper#close}
 * is not enough: without Spring Boot, Spring interrupts its jobs after it has closed the client.
 */
final class OpenLeases {
  private final EventLoop loop;
  private final Set<Lease> inUse = new HashSet<>();
  private final Set<Unlocking> unlocks = new HashSet<>();

  /** Null unless it is registered. */
  private Thread hook;

  OpenLeases(EventLoop loop) {
    this.loop = loop;
  }

  void add(Lease lease) {
    inUse.add(lease);
    updateHook();
  }

  void add(Unlocking unlock) {
    unlocks.add(unlock);
    updateHook();
  }

  void remove(Lease lease) {
    inUse.remove(lease);
    updateHook();
  }

  void remove(Unlocking unlock) {
    unlocks.remove(unlock);
    updateHook();
  }

  /** Returns a copy. */
  Queue<Lease> inUse() {
    return new ArrayDeque<>(inUse);
  }

  private boolean areInUse(Thread closer) {
    return inUse.stream().anyMatch(lease -> lease.isInUse(closer));
  }

  boolean hasUnlocks() {
    return !unlocks.isEmpty();
  }

  /** {@code event} is what ends the wait for them. */
  void warn(String event) {
    inUse.forEach(lease -> lease.warn(event));
    unlocks.forEach(unlock -> unlock.warn(event + " before its release is confirmed"));
  }

  private void updateHook() {
    boolean isNeeded = !inUse.isEmpty() || hasUnlocks();
    try {
      if (isNeeded && hook == null) {
        Thread next = Daemons.newThread("exit", this::delayExit);
        Runtime.getRuntime().addShutdownHook(next);
        hook = next;
      } else if (!isNeeded && hook != null) {
        Runtime.getRuntime().removeShutdownHook(hook);
        hook = null;
      }
    } catch (IllegalStateException e) {
      // The shutdown has begun, and the set of hooks is final.
    }
  }

  /** Runs on the hook's thread. */
  private void delayExit() {
    long giveUpAt = now() + Limits.EXIT_DELAY_MS;
    try {
      while (isWorthWaiting(giveUpAt)) {
        Thread.sleep(Limits.TICK_MS);
      }
    } catch (InterruptedException | UnavailableException e) {
      Log.write(Level.WARNING, "The JVM exits without waiting for leases", e);
    }
    Log.flush(loop);
  }

  private boolean isWorthWaiting(long giveUpAt) {
    Thread closer = Thread.currentThread();
    var outcome = new Outcome<Boolean>(giveUpAt);
    loop.post(() -> {
      boolean isWaiting = now() < giveUpAt && (areInUse(closer) || hasUnlocks());
      if (!isWaiting) {
        warn("the JVM exits");
      }
      outcome.settle(isWaiting, null);
    });
    return outcome.await();
  }
}
