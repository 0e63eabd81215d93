package dev.holdfast.spring;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.function.LongSupplier;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.integration.support.locks.DistributedLock;

/** A lock of {@link BothLocksRegistry}. A thread always holds both parts equally often. */
record BothLocks(Lock old, RegistryLock holdfast) implements DistributedLock {
  /** One of the ways to take a lock. */
  private interface Attempt<E extends Exception> {
    boolean on(Lock lock) throws E;
  }

  private interface Unlock extends AutoCloseable {
    @Override
    void close();
  }

  @Override
  public void lock() {
    acquire(
        null,
        lock -> {
          lock.lock();
          return true;
        });
  }

  @Override
  public void lock(Duration ttl) {
    acquire(
        ttl,
        lock -> {
          if (lock instanceof DistributedLock expiring) {
            expiring.lock(ttl);
          } else {
            lock.lock();
          }
          return true;
        });
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    acquire(
        null,
        lock -> {
          lock.lockInterruptibly();
          return true;
        });
  }

  @Override
  public boolean tryLock() {
    return acquire(null, Lock::tryLock);
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    LongSupplier leftMs = countdown(unit.toMillis(time));
    return acquire(null, lock -> tryFor(lock, leftMs.getAsLong(), null));
  }

  @Override
  public boolean tryLock(Duration waitTime, Duration ttl) throws InterruptedException {
    LongSupplier leftMs = countdown(MILLISECONDS.convert(waitTime));
    return acquire(ttl, lock -> tryFor(lock, leftMs.getAsLong(), ttl));
  }

  /** If both fail, the old lock's exception is suppressed by Holdfast's. */
  @Override
  public void unlock() {
    try (Unlock _ = old::unlock) {
      holdfast.unlock();
    }
  }

  @Override
  public Condition newCondition() {
    return holdfast.newCondition();
  }

  /** A null TTL is each registry's default. */
  private <E extends Exception> boolean acquire(Duration ttl, Attempt<E> attempt) throws E {
    boolean isEntering = holdfast.isLockedByCurrentThread();
    if (isEntering) {
      // Waiting for the old lock while holding Holdfast's could deadlock.
      enterOld(ttl);
    } else if (!attempt.on(old)) {
      return false;
    }
    var undo = new ArrayDeque<Lock>();
    undo.push(old);
    try {
      if (!attempt.on(holdfast)) {
        return false;
      }
      undo.push(holdfast);
      if (!isEntering) {
        // The wait may have outlasted the old lock's TTL.
        enterOld(ttl);
        old.unlock();
      }
      undo.clear();
      return true;
    } finally {
      undo.forEach(BothLocks::giveUp);
    }
  }

  /**
   * Enters the old lock again, which restarts its TTL. A loss must throw: after false,
   * LockRegistryLeaderInitiator would never unlock Holdfast's lock, which renews itself.
   */
  private void enterOld(Duration ttl) {
    // An interrupted thread's attempt would fail without asking the store.
    boolean wasInterrupted = Thread.interrupted();
    try {
      if (!tryFor(old, 0, ttl)) {
        throw new CannotAcquireLockException("The old lock beside the " + holdfast + " was lost");
      }
    } catch (InterruptedException e) {
      wasInterrupted = true;
      throw new CannotAcquireLockException(
          "The old lock beside the " + holdfast + " was not confirmed", e);
    } finally {
      if (wasInterrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private static boolean tryFor(Lock lock, long waitMs, Duration ttl) throws InterruptedException {
    return (ttl != null && lock instanceof DistributedLock expiring)
        ? expiring.tryLock(Duration.ofMillis(waitMs), ttl)
        : lock.tryLock(waitMs, MILLISECONDS);
  }

  /** The two locks share one wait. */
  private static LongSupplier countdown(long totalMs) {
    long startedAt = System.nanoTime();
    return () -> Math.max(0, Math.max(0, totalMs) - (System.nanoTime() - startedAt) / 1_000_000);
  }

  /** No work has run under the lock, so the caller needs the result of its attempt instead. */
  private static void giveUp(Lock lock) {
    try {
      lock.unlock();
    } catch (RuntimeException e) {
      System.getLogger("dev.holdfast.spring").log(Level.WARNING, "Could not give up " + lock, e);
    }
  }
}
