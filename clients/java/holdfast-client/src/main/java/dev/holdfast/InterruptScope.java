package dev.holdfast;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;

/** The time during which a loss interrupts a thread. See {@link Held#interruptOnLoss}. */
public final class InterruptScope implements AutoCloseable {
  private enum State {
    OPEN,
    INTERRUPTING,
    INTERRUPTED,
    CLOSED
  }

  /** The locks of the jobs that run on a thread, the outermost first. */
  static final ThreadLocal<List<HeldLock>> JOBS =
      ThreadLocal.withInitial(CopyOnWriteArrayList::new);

  private final List<HeldLock> jobs = JOBS.get();
  private final int jobsAround = jobs.size();
  private final Thread thread = Thread.currentThread();
  private final AtomicReference<State> state = new AtomicReference<>(State.OPEN);
  private final CompletableFuture<?> trigger;
  private final BooleanSupplier isRedundant;

  InterruptScope(CompletableFuture<?> trigger) {
    this(trigger, () -> false);
  }

  InterruptScope(CompletableFuture<?> trigger, BooleanSupplier isRedundant) {
    this.trigger = trigger;
    this.isRedundant = isRedundant;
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
    if (!isRedundant.getAsBoolean() && state.compareAndSet(State.OPEN, State.INTERRUPTING)) {
      // An interrupt from elsewhere, such as a pool's shutdown, must outlast the scope.
      State next = thread.isInterrupted() ? State.CLOSED : State.INTERRUPTED;
      try {
        // The jobs that run inside this scope are told to stop, even if they swallow the interrupt.
        if (!jobs.isEmpty()) {
          jobs.stream().skip(jobsAround).forEach(HeldLock::cancel);
        }
      } finally {
        try {
          thread.interrupt();
        } finally {
          state.set(next);
        }
      }
    }
  }
}
