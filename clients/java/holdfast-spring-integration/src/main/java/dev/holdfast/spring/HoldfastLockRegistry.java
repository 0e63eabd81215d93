package dev.holdfast.spring;

import static java.util.Objects.requireNonNull;

import dev.holdfast.HeldLock;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastLock;
import dev.holdfast.LockRequest;
import dev.holdfast.SpanScope;
import java.time.Duration;
import java.util.function.UnaryOperator;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.ExpirableLockRegistry;
import org.springframework.integration.support.locks.RenewableLockRegistry;

/**
 * Keeps Spring Integration's locks in Holdfast, each as a re-entrant {@link
 * dev.holdfast.HoldfastLock}. They renew themselves, so the registry needs no scheduler. It does
 * not close the client.
 *
 * <p>A TTL under a second is rounded up to one, which is the service's shortest. With a {@link
 * LockRequest#maxHold} of zero, locks expire as in Spring's own registries: renewLock and entering
 * the lock again restart its TTL, but entering never shortens the time that is left.
 *
 * <p>The exceptions are Spring's. A failure to lock throws CannotAcquireLockException, also for an
 * invalid TTL, or for entering a lock that is lost or can't be renewed. Unlocking a lost lock
 * throws ConcurrentModificationException.
 *
 * <p>A key with a default toString, an unsorted set or map and a Date are rejected, also inside a
 * collection or record. A type that the registry can't judge gets one warning.
 */
public class HoldfastLockRegistry extends TracedRegistry
    implements ExpirableLockRegistry<DistributedLock>, RenewableLockRegistry<DistributedLock> {
  /**
   * LockRegistryLeaderInitiator notices a loss only at its next heartbeat, by default after up to
   * 550 ms. The next leader must not start before that.
   */
  private static final Duration LOCK_DELAY = Duration.ofSeconds(2);

  private final Holdfast client;
  private final String prefix;
  private final UnaryOperator<LockRequest<HeldLock>> options;
  private final LockKeys keys = new LockKeys();

  /** A lock's name is the prefix and then its key. */
  public HoldfastLockRegistry(Holdfast client, String prefix) {
    this(client, prefix, UnaryOperator.identity());
  }

  /**
   * {@code options} applies to each lock, as in {@code lock -> lock.ttl(ttl)}. The default of
   * {@link LockRequest#lockDelay} is two seconds.
   */
  public HoldfastLockRegistry(
      Holdfast client, String prefix, UnaryOperator<LockRequest<HeldLock>> options) {
    this.client = requireNonNull(client, "client");
    this.prefix = requireNonNull(prefix, "prefix");
    this.options = requireNonNull(options, "options");
  }

  /** The key's toString must be the same in every JVM. All objects for one key are equal. */
  @Override
  public DistributedLock obtain(Object lockKey) {
    return lockOf(lockKey);
  }

  /**
   * Returns the current thread's claim, with the fencing token and the loss signal.
   *
   * @throws IllegalMonitorStateException if the thread has not locked the key
   */
  public HeldLock held(Object lockKey) {
    return requestOf(lockKey).asLock().held();
  }

  @Override
  public void renewLock(Object lockKey) {
    held(lockKey).renew();
  }

  @Override
  public void renewLock(Object lockKey, Duration ttl) {
    held(lockKey).renew(RegistryLock.roundedUp(ttl));
  }

  /** Does nothing, because the registry keeps nothing of a lock that is not held. */
  @Override
  public void expireUnusedOlderThan(long age) {}

  @Override
  SpanScope makeCurrent(Object key) {
    // A subclass may have obtained another lock for the key.
    HoldfastLock lock = requestOf(key).asLock();
    return lock.isLockedByCurrentThread() ? lock.held().makeCurrent() : SpanScope.NONE;
  }

  RegistryLock lockOf(Object key) {
    return new RegistryLock(requestOf(key));
  }

  private LockRequest<HeldLock> requestOf(Object key) {
    return options.apply(client.lock(prefix + keys.textOf(key)).lockDelay(LOCK_DELAY));
  }
}
