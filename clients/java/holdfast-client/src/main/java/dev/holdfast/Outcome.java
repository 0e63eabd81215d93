package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.holdfast.internal.Limits;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;

/**
 * Passes a result from the event loop to a caller, who can also leave without it. A
 * CompletableFuture would not do: waiting for one in the common pool runs the application's other
 * tasks.
 */
final class Outcome<T> {
  private final long giveUpAt;
  private final AtomicBoolean isSettled = new AtomicBoolean();
  private final CountDownLatch done = new CountDownLatch(1);
  private T value;
  private HoldfastException error;

  /** The loop must settle it by {@code giveUpAt}. */
  Outcome(long giveUpAt) {
    this.giveUpAt = giveUpAt;
  }

  /**
   * The first result counts, and an error overrides the value. Returns false if the caller will not
   * get this result.
   */
  boolean settle(T result, HoldfastException failure) {
    if (isSettled.getAndSet(true)) {
      return false;
    }
    value = result;
    error = failure;
    done.countDown();
    return true;
  }

  boolean isSettled() {
    return isSettled.get();
  }

  /** Waits through any number of interrupts, and keeps the interrupt status. */
  T await() {
    return await(false, reason -> {});
  }

  /** Also leaves at an interrupt. {@code left} gets the reason if the caller leaves first. */
  T awaitInterruptibly(Consumer<HoldfastException> left) {
    return await(true, left);
  }

  private T await(boolean isInterruptible, Consumer<HoldfastException> left) {
    boolean wasInterrupted = false;
    long leaveAt = Call.NEVER;
    try {
      while (done.getCount() > 0) {
        if (wasInterrupted && isInterruptible) {
          leave(HoldfastException.interrupted(), left);
        } else if (now() >= leaveAt) {
          leave(new UnavailableException("The client's thread did not respond", null), left);
        } else if (now() >= giveUpAt) {
          // The loop's error names the cause. After a pause of the process it needs time to run.
          leaveAt = Math.min(leaveAt, now() + Limits.STALL_MS);
        }
        try {
          long untilMs = (leaveAt == Call.NEVER ? giveUpAt : leaveAt) - now();
          var _ = done.await(untilMs, MILLISECONDS);
        } catch (InterruptedException e) {
          wasInterrupted = true;
        }
      }
    } finally {
      // A caller that runs out of memory here has left too.
      isSettled.set(true);
      if (wasInterrupted) {
        Thread.currentThread().interrupt();
      }
    }
    if (error != null) {
      throw error.forCaller();
    }
    return value;
  }

  private void leave(HoldfastException reason, Consumer<HoldfastException> left) {
    if (settle(null, reason)) {
      left.accept(reason);
    }
  }
}
