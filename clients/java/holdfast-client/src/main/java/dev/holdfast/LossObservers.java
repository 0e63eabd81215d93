package dev.holdfast;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.Limits;
import java.lang.ref.WeakReference;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;

/**
 * The futures that wait for the loss of one {@link Held}. It is thread-safe without a mutex.
 *
 * <p>Each caller gets its own future, and most never say when they are done with it. So only recent
 * futures and those with dependents are kept alive. Any other is completed only if the application
 * still has it.
 */
final class LossObservers {
  static final class Entry extends WeakReference<LossFuture> {
    private final long sequence;

    /** Keeps the future from being collected, unless it is null. */
    volatile LossFuture pinned;

    Entry(LossFuture future, long sequence) {
      super(future);
      this.sequence = sequence;
      pinned = future;
    }
  }

  final EndFuture ended;
  private final Claims claims;
  private final Queue<Entry> entries = new ConcurrentLinkedQueue<>();
  private final AtomicLong added = new AtomicLong();
  private final AtomicBoolean isSweeping = new AtomicBoolean();
  private volatile long sweepAt = Limits.RECENT_OBSERVERS;

  /** Shows that the garbage collector has run. It is null while there is little to remove. */
  private volatile WeakReference<Object> canary;

  /** Only a sweep uses it. */
  private boolean getsTicks;

  /** All claims of a group may signal. */
  private volatile boolean isSignalled;

  /** Null unless this is the lock of a cancelled firing. It outlasts the release. */
  volatile LockLostException cancellation;

  LossObservers(Claims claims) {
    this.claims = claims;
    ended = new EndFuture(claims);
  }

  /** Returns the loss of the first claim that is lost, or else the cancellation, or null. */
  LockLostException loss() {
    LockLostException loss = claims.loss();
    return loss == null ? cancellation : loss;
  }

  LossFuture add() {
    var future = new LossFuture(this, added.incrementAndGet());
    future.completeIfLost();
    if (!future.isCompleted()) {
      entries.add(future.entry);
      // The signal may have come just before the entry.
      future.completeIfLost();
      if (added.get() >= sweepAt || hasGarbage()) {
        sweep();
      }
    }
    return future;
  }

  /**
   * Frees the entries of collected futures, also if no caller comes again. Returns whether it needs
   * further ticks.
   */
  boolean tick() {
    if (hasGarbage() && !isSweeping.get()) {
      Daemons.POOL.execute(this::sweep);
    }
    return claims.msLeft() > 0;
  }

  /** Completes the futures in the background. Those that are added later complete themselves. */
  void signal() {
    if (!isSignalled && !entries.isEmpty()) {
      Daemons.runDespiteFullHeap(this::completeAll);
      isSignalled = true;
    }
    ended.signal();
  }

  private void completeAll() {
    // Callbacks may block, so each future with dependents gets a thread.
    entries.removeIf(entry -> {
      LossFuture future = entry.get();
      if (future == null || !future.hasDependents()) {
        return false;
      }
      Daemons.runDespiteFullHeap(future::completeIfLost);
      return true;
    });
    for (Entry entry : entries) {
      LossFuture future = entry.get();
      if (future != null && future.hasDependents()) {
        Daemons.runDespiteFullHeap(future::completeIfLost);
      } else if (future != null) {
        future.completeIfLost();
      }
    }
  }

  private boolean hasGarbage() {
    WeakReference<Object> current = canary;
    return current != null && current.refersTo(null);
  }

  private void sweep() {
    if (isSweeping.getAndSet(true)) {
      return;
    }
    try {
      var next = new WeakReference<>(new Object());
      long newest = added.get();
      entries.removeIf(entry -> unpinOrDrop(entry, newest));
      int kept = entries.size();
      canary = kept > 2 * Limits.RECENT_OBSERVERS ? next : null;
      if (canary != null && !getsTicks) {
        getsTicks = claims.all.get(0).keeper.crowdedObservers.add(this);
      }
      // The more entries stay, the rarer the sweeps, so the cost per call is constant.
      sweepAt = newest + Math.max(Limits.RECENT_OBSERVERS, kept / 4);
    } finally {
      isSweeping.set(false);
    }
  }

  /** Returns whether the entry is no longer needed. */
  private static boolean unpinOrDrop(Entry entry, long newest) {
    LossFuture future = entry.get();
    if (future == null || future.isCompleted()) {
      return true;
    } else if (entry.sequence <= newest - Limits.RECENT_OBSERVERS) {
      // In this order, a callback that is added meanwhile is either seen or pins the future itself.
      entry.pinned = null;
      if (future.hasDependents()) {
        entry.pinned = future;
      }
    }
    return false;
  }
}
