package dev.holdfast;

import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;

/**
 * A re-entrant lock that belongs to a thread, from {@link LockRequest#asLock}. All such objects of
 * one client and name are the same lock, and equal. The options of the outermost acquire apply.
 *
 * <p>Unlike a local lock, it can be lost. Entering it again then throws {@link LockLostException}.
 * So does each {@link #unlock}, which still counts, and after the last one the thread can acquire
 * it anew. The methods that acquire throw {@link UnavailableException} if no server has responded
 * by the end of their wait and the client's timeout.
 *
 * <p>An inner call may ask for a shared lock inside an exclusive hold. Another mode or limit, or
 * more permits, is a "mode_conflict". A thread that ends without unlocking keeps the lock, unless
 * the request has a {@link LockRequest#maxHold}.
 */
public final class HoldfastLock implements Lock {
  private record Key(Keeper client, String name) {}

  private static final class Hold {
    final HeldLock lock;
    final Message options;
    long count = 1;

    Hold(HeldLock lock, Message options) {
      this.lock = lock;
      this.options = options;
    }
  }

  private static final ThreadLocal<Map<Key, Hold>> HOLDS = ThreadLocal.withInitial(HashMap::new);

  private final Key key;
  private final LockRequest<HeldLock> request;

  HoldfastLock(Keeper keeper, String name, LockRequest<HeldLock> request) {
    this.key = new Key(keeper, name);
    this.request = request;
  }

  /** Waits without a limit. An interrupt moves the thread to the end of the queue. */
  @Override
  public void lock() {
    enterUninterruptibly(Limits.FOREVER_MS);
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    enter(Limits.FOREVER_MS);
  }

  /** Waits for the service's response, and does not overtake waiters. */
  @Override
  public boolean tryLock() {
    return enterUninterruptibly(0);
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    return enter(Math.max(0, unit.toMillis(time)));
  }

  /**
   * Releases the lock like {@link Held#close} if this is the thread's last hold.
   *
   * @throws IllegalMonitorStateException if the thread has no hold
   * @throws LockLostException if the lock was lost
   */
  @Override
  public void unlock() {
    Hold hold = requireHold();
    if (--hold.count == 0) {
      HOLDS.get().remove(key);
      hold.lock.releaseOrWarn();
    } else if (hold.lock.loss() != null) {
      throw hold.lock.loss();
    }
  }

  /** Always throws {@link UnsupportedOperationException}. */
  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("A Holdfast lock has no conditions");
  }

  /**
   * Returns the current thread's claim, with the fencing token and the loss signal.
   *
   * @throws IllegalMonitorStateException if the thread has no hold
   */
  public HeldLock held() {
    return requireHold().lock;
  }

  /**
   * Returns whether the current thread still has to unlock, which it also must after a loss. {@code
   * held().isHeld()} says whether the lock can be trusted.
   */
  public boolean isLockedByCurrentThread() {
    return HOLDS.get().containsKey(key);
  }

  /** Returns how often the current thread still has to unlock, which it also must after a loss. */
  public int getHoldCount() {
    Hold hold = HOLDS.get().get(key);
    return hold == null ? 0 : Math.toIntExact(hold.count);
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof HoldfastLock lock && key.equals(lock.key);
  }

  @Override
  public int hashCode() {
    return key.hashCode();
  }

  @Override
  public String toString() {
    return "re-entrant lock " + Json.write(key.name());
  }

  private Hold requireHold() {
    Hold hold = HOLDS.get().get(key);
    if (hold == null) {
      throw new IllegalMonitorStateException("This thread does not hold the " + this);
    }
    return hold;
  }

  private boolean enterUninterruptibly(long waitMs) {
    boolean wasInterrupted = false;
    try {
      while (true) {
        try {
          return enter(waitMs);
        } catch (InterruptedException e) {
          wasInterrupted = true;
        }
      }
    } finally {
      if (wasInterrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private boolean enter(long waitMs) throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    Hold outer = HOLDS.get().get(key);
    if (outer != null) {
      checkNested(outer);
      outer.count++;
      return true;
    }
    try {
      HeldLock lock =
          HoldfastException.interruptibly(request.waitUpTo(Duration.ofMillis(waitMs))::acquire);
      lock.claim.isInBlock = true;
      HOLDS.get().put(key, new Hold(lock, request.options()));
      return true;
    } catch (HoldfastException e) {
      boolean isBusy = e instanceof LockHeldException || e.code().equals("queue_full");
      if (isBusy && waitMs < Limits.FOREVER_MS) {
        return false;
      }
      throw e;
    }
  }

  /** Throws unless the outer claim is held, and excludes everyone whom this request would. */
  private void checkNested(Hold outer) {
    outer.lock.assertHeld();
    Message options = request.options();
    String outerMode = outer.options.string("mode");
    boolean isShared =
        outerMode.equals("shared") || (outerMode.isEmpty() && outer.lock.mayBeDowngraded);
    if (options.number("limit") != outer.options.number("limit")
        || options.number("permits") > outer.options.number("permits")
        || (isShared && !options.string("mode").equals("shared"))) {
      throw new HoldfastException(
          "mode_conflict",
          "This thread holds the " + this + " in another mode, or with fewer permits",
          false,
          null);
    }
  }
}
