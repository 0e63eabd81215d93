package dev.holdfast.spring;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.holdfast.HeldLock;
import dev.holdfast.HoldfastException;
import dev.holdfast.HoldfastLock;
import dev.holdfast.LockLostException;
import dev.holdfast.LockRequest;
import dev.holdfast.internal.Limits;
import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.integration.support.locks.DistributedLock;

/**
 * Gives a lock the behaviour of Spring's own registries.
 *
 * <p>LockRegistryLeaderInitiator enters its lock again at each heartbeat. A lost lock must then
 * throw: after false the initiator would never unlock, and after true it would remain the leader.
 * And a lock that can expire must be renewed by it.
 */
final class RegistryLock implements DistributedLock {
  private static final Duration TTL_MIN = Duration.ofMillis(Limits.TTL_MIN_MS);

  private final LockRequest<HeldLock> request;
  private final HoldfastLock lock;

  RegistryLock(LockRequest<HeldLock> request) {
    this.request = request;
    this.lock = request.asLock();
  }

  /** Rounds a TTL up to the shortest of the service, because a lock may always expire late. */
  static Duration roundedUp(Duration ttl) {
    return !ttl.isNegative() && ttl.compareTo(TTL_MIN) < 0 ? TTL_MIN : ttl;
  }

  @Override
  public void lock() {
    try {
      prepare().lock();
    } catch (HoldfastException e) {
      throw notAcquired(e);
    }
  }

  @Override
  public void lock(Duration ttl) {
    try {
      prepare(ttl).lock();
    } catch (HoldfastException e) {
      throw notAcquired(e);
    }
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    try {
      prepare().lockInterruptibly();
    } catch (HoldfastException e) {
      throw notAcquired(e);
    }
  }

  @Override
  public boolean tryLock() {
    try {
      return prepare().tryLock();
    } catch (HoldfastException e) {
      throw notAcquired(e);
    }
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    try {
      return prepare().tryLock(time, unit);
    } catch (HoldfastException e) {
      throw notAcquired(e);
    }
  }

  @Override
  public boolean tryLock(Duration waitTime, Duration ttl) throws InterruptedException {
    try {
      return prepare(ttl).tryLock(MILLISECONDS.convert(waitTime), MILLISECONDS);
    } catch (HoldfastException e) {
      throw notAcquired(e);
    }
  }

  @Override
  public void unlock() {
    try {
      lock.unlock();
    } catch (LockLostException e) {
      throw new ConcurrentModificationException(e.getMessage(), e);
    }
  }

  @Override
  public Condition newCondition() {
    return lock.newCondition();
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof RegistryLock that && lock.equals(that.lock);
  }

  @Override
  public int hashCode() {
    return lock.hashCode();
  }

  @Override
  public String toString() {
    return lock.toString();
  }

  boolean isLockedByCurrentThread() {
    return lock.isLockedByCurrentThread();
  }

  /** Returns the lock to enter, after renewing the current thread's hold if that can expire. */
  private HoldfastLock prepare() {
    if (canExpire()) {
      lock.held().renew();
    }
    return lock;
  }

  /** Like {@link #prepare()}. An inner call's TTL never cuts the time of an outer one short. */
  private HoldfastLock prepare(Duration given) {
    Duration ttl = roundedUp(given);
    HoldfastLock withTtl = request.ttl(ttl).asLock();
    if (canExpire() && ttl.compareTo(lock.held().remaining()) > 0) {
      lock.held().renew(ttl);
    }
    return withTtl;
  }

  private boolean canExpire() {
    return lock.isLockedByCurrentThread() && lock.held().hasMaxHold();
  }

  private CannotAcquireLockException notAcquired(HoldfastException e) {
    return new CannotAcquireLockException(
        "The " + lock + " was not acquired: " + e.getMessage(), e);
  }
}
