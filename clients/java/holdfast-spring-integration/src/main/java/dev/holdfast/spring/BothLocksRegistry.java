package dev.holdfast.spring;

import static java.util.Objects.requireNonNull;

import dev.holdfast.HeldLock;
import dev.holdfast.SpanScope;
import java.time.Duration;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.ExpirableLockRegistry;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.integration.support.locks.RenewableLockRegistry;
import org.springframework.scheduling.TaskScheduler;

/**
 * Takes the lock of another registry, and then Holdfast's. During a move to Holdfast, it excludes
 * replicas that use only one of the two.
 *
 * <p>The old lock must be re-entrant, as those of Spring's registries are, and expires by its own
 * rules. If another process has taken it during the wait for Holdfast's, or before this thread
 * enters it again, the call throws CannotAcquireLockException. Unlocking releases both locks, and
 * throws if either does.
 */
public class BothLocksRegistry extends TracedRegistry
    implements ExpirableLockRegistry<DistributedLock>,
        RenewableLockRegistry<DistributedLock>,
        DisposableBean {
  private final LockRegistry<?> old;
  private final HoldfastLockRegistry holdfast;

  public BothLocksRegistry(LockRegistry<?> old, HoldfastLockRegistry holdfast) {
    this.old = requireNonNull(old, "old");
    this.holdfast = requireNonNull(holdfast, "holdfast");
  }

  @Override
  public DistributedLock obtain(Object lockKey) {
    return new BothLocks(old.obtain(lockKey), holdfast.lockOf(lockKey));
  }

  /** See {@link HoldfastLockRegistry#held}. It knows nothing of the old lock. */
  public HeldLock held(Object lockKey) {
    return holdfast.held(lockKey);
  }

  @Override
  SpanScope makeCurrent(Object key) {
    return holdfast.makeCurrent(key);
  }

  @Override
  public void renewLock(Object lockKey) {
    if (old instanceof RenewableLockRegistry<?> renewable) {
      renewable.renewLock(lockKey);
    }
    holdfast.renewLock(lockKey);
  }

  @Override
  public void renewLock(Object lockKey, Duration ttl) {
    if (old instanceof RenewableLockRegistry<?> renewable) {
      renewable.renewLock(lockKey, ttl);
    }
    holdfast.renewLock(lockKey, ttl);
  }

  @Override
  public void setRenewalTaskScheduler(TaskScheduler scheduler) {
    if (old instanceof RenewableLockRegistry<?> renewable) {
      renewable.setRenewalTaskScheduler(scheduler);
    }
  }

  @Override
  public void expireUnusedOlderThan(long age) {
    if (old instanceof ExpirableLockRegistry<?> expirable) {
      expirable.expireUnusedOlderThan(age);
    }
  }

  /**
   * Destroys the old registry, which may not be a bean itself. Its threads would delay the exit.
   */
  @Override
  public void destroy() throws Exception {
    if (old instanceof DisposableBean disposable) {
      disposable.destroy();
    }
  }
}
