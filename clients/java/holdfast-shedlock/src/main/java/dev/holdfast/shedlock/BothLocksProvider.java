package dev.holdfast.shedlock;

import static java.util.Objects.requireNonNull;

import java.time.Duration;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import net.javacrumbs.shedlock.support.LockException;

/**
 * Takes the lock of another provider, and then Holdfast's. During a move to Holdfast, it excludes
 * replicas that use only one of the two.
 *
 * <p>A job runs only if it has both locks, so an outage of either store skips it. If it doesn't get
 * Holdfast's, the old lock stays for lockAtLeastFor, as after a run. A lock can be extended if the
 * old provider's can.
 */
public class BothLocksProvider implements ExtensibleLockProvider {
  private final LockProvider old;
  private final HoldfastLockProvider holdfast;

  /** To keep locks alive, put a KeepAliveLockProvider around this provider. */
  public BothLocksProvider(LockProvider old, HoldfastLockProvider holdfast) {
    if (old instanceof KeepAliveLockProvider) {
      throw new IllegalArgumentException(
          "Put the KeepAliveLockProvider around the BothLocksProvider, or it extends only the old lock");
    }
    this.old = requireNonNull(old, "old");
    this.holdfast = requireNonNull(holdfast, "holdfast");
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    return old.lock(configuration).flatMap(first -> addHoldfast(first, configuration));
  }

  private Optional<SimpleLock> addHoldfast(SimpleLock first, LockConfiguration configuration) {
    Optional<SimpleLock> second = Optional.empty();
    try {
      second = holdfast.lock(configuration);
    } finally {
      // Some providers would unlock the next holder of an expired lock.
      if (second.isEmpty() && !isOver(configuration)) {
        first.unlock();
      }
    }
    if (second.isPresent() && isOver(configuration)) {
      second.get().unlock();
      throw new LockException(
          JobLock.describe(
              configuration.getName(), "expired in the old store before Holdfast granted it"));
    }
    return second.map(lock -> new Both(first, lock));
  }

  private static boolean isOver(LockConfiguration configuration) {
    return !ClockProvider.now().isBefore(configuration.getLockAtMostUntil());
  }

  /** An extension replaces each part in place, so both can be unlocked after only one succeeded. */
  private static final class Both implements SimpleLock {
    private volatile SimpleLock first;
    private volatile SimpleLock second;

    Both(SimpleLock first, SimpleLock second) {
      this.first = first;
      this.second = second;
    }

    @Override
    public void unlock() {
      second.unlock();
      first.unlock();
    }

    @Override
    public Optional<SimpleLock> extend(Duration atMost, Duration atLeast) {
      Optional<SimpleLock> extended = first.extend(atMost, atLeast);
      if (extended.isPresent()) {
        first = extended.get();
        extended = second.extend(atMost, atLeast);
        second = extended.orElse(second);
      }
      return extended.map(_ -> this);
    }
  }
}
