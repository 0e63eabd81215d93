package dev.holdfast;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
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

  /** The stops of the campaigns and firings that run on a thread. */
  private static final ThreadLocal<Set<Object>> STOPS = ThreadLocal.withInitial(HashSet::new);

  private final List<HeldLock> jobs = JOBS.get();
  private final int jobsAround = jobs.size();
  private final Thread thread = Thread.currentThread();
  private final AtomicReference<State> state = new AtomicReference<>(State.OPEN);
  private final CompletableFuture<?> trigger;
  private final BooleanSupplier isRedundant;

  /** Null unless this is the outermost scope of a stop. */
  private Object ownStop;

  InterruptScope(CompletableFuture<?> trigger) {
    this(trigger, () -> false);
  }

  InterruptScope(CompletableFuture<?> trigger, BooleanSupplier isRedundant) {
    this.trigger = trigger;
    this.isRedundant = isRedundant;
    var _ = trigger.thenRun(this::interrupt);
  }

  /**
   * Interrupts when {@code stopped} reports the stop, unless a scope around this one will do so for
   * the same stop. A second interrupt would cut into the work's cleanup.
   */
  static InterruptScope onStop(CompletableFuture<?> stop, CompletableFuture<?> stopped) {
    boolean isOutermost = STOPS.get().add(stop);
    boolean isCovered = !isOutermost && !stop.isDone();
    var scope = new InterruptScope(stopped, () -> isCovered);
    scope.ownStop = isOutermost ? stop : null;
    return scope;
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
    if (ownStop != null) {
      STOPS.get().remove(ownStop);
    }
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
