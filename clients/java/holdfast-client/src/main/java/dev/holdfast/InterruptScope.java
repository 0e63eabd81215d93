package dev.holdfast;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;

/** The time during which a loss interrupts a thread. See {@link Held#interruptOnLoss}. */
public final class InterruptScope implements AutoCloseable {
  private enum State {
    OPEN,
    INTERRUPTING,
    INTERRUPTED,
    CLOSED
  }

  private final Thread thread = Thread.currentThread();
  private final AtomicReference<State> state = new AtomicReference<>(State.OPEN);
  private final CompletableFuture<?> trigger;

  InterruptScope(CompletableFuture<?> trigger) {
    this.trigger = trigger;
    var _ = trigger.thenRun(this::interrupt);
  }

  /**
   * Ends the scope. No interrupt of it arrives afterwards, and if it has set the current thread's
   * interrupt status, that is cleared.
   *
   * <p>Java can't count interrupts, so a second one from elsewhere is cleared with it.
   */
  @Override
  public void close() {
    state.compareAndSet(State.OPEN, State.CLOSED);
    while (state.get() == State.INTERRUPTING) {
      Thread.onSpinWait();
    }
    if (state.getAndSet(State.CLOSED) == State.INTERRUPTED
        && thread.equals(Thread.currentThread())) {
      var _ = Thread.interrupted();
    }
    trigger.cancel(false);
  }

  private void interrupt() {
    if (state.compareAndSet(State.OPEN, State.INTERRUPTING)) {
      // An interrupt from elsewhere, such as a pool's shutdown, must outlast the scope.
      State next = thread.isInterrupted() ? State.CLOSED : State.INTERRUPTED;
      try {
        thread.interrupt();
      } finally {
        state.set(next);
      }
    }
  }
}
