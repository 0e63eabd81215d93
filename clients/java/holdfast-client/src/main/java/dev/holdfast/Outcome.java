package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import java.util.concurrent.CountDownLatch;

/**
 * Passes a result from the client's threads to a caller. A CompletableFuture would not do: waiting
 * for one in the common pool runs the application's other tasks.
 */
final class Outcome<T> {
  private final CountDownLatch done = new CountDownLatch(1);
  private T value;
  private HoldfastException error;

  /** Only the event loop calls this. The first result counts, and an error overrides the value. */
  void settle(T result, HoldfastException failure) {
    if (done.getCount() > 0) {
      value = result;
      error = failure;
      done.countDown();
    }
  }

  /** Waits through any number of interrupts, and keeps the interrupt status. */
  T await() {
    return await(() -> {});
  }

  private T await(Runnable onInterrupt) {
    boolean wasInterrupted = false;
    while (done.getCount() > 0) {
      try {
        done.await();
      } catch (InterruptedException e) {
        if (!wasInterrupted) {
          onInterrupt.run();
        }
        wasInterrupted = true;
      }
    }
    if (wasInterrupted) {
      Thread.currentThread().interrupt();
    }
    if (error != null) {
      throw error.forCaller();
    }
    return value;
  }

  /**
   * Runs {@code start} on the loop, and after an interrupt {@code cancel}, which must settle this
   * outcome. The loop alone decides whether the result or the interrupt came first, so no lock is
   * granted to a caller that has left.
   */
  T run(EventLoop loop, Runnable start, Runnable cancel) {
    if (Thread.currentThread().isInterrupted()) {
      throw HoldfastException.interrupted();
    }
    loop.post(start);
    return await(() -> loop.post(cancel));
  }
}
