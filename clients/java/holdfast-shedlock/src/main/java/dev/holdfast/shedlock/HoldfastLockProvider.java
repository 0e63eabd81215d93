package dev.holdfast.shedlock;

import static java.util.Objects.requireNonNull;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastException;
import dev.holdfast.Lease;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;

/**
 * Keeps ShedLock's locks in Holdfast, each as a {@link Lease} under its own name. All times count
 * from the grant on a monotonic clock, so the machines' clocks need not agree.
 */
public class HoldfastLockProvider implements ExtensibleLockProvider {
  private static final System.Logger LOG = System.getLogger("dev.holdfast.shedlock");

  private final Holdfast client;

  /** The provider does not close the client. Closing it releases no lock of a running job. */
  public HoldfastLockProvider(Holdfast client) {
    this.client = requireNonNull(client, "client");
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    try {
      return client
          .tryLease(configuration.getName(), atMostOf(configuration))
          .map(lease -> new JobLock(lease, configuration));
    } catch (HoldfastException e) {
      throw new LockException(describe(configuration, "was not acquired: " + e.getMessage()), e);
    }
  }

  private static Duration atMostOf(LockConfiguration configuration) {
    Duration atMost = configuration.getLockAtMostFor();
    if (atMost.compareTo(Lease.DURATION_MAX) > 0) {
      throw new IllegalArgumentException(
          describe(
              configuration,
              "has lockAtMostFor " + atMost + ", but Holdfast allows at most 24 hours"));
    }
    return atMost;
  }

  private static String describe(LockConfiguration configuration, String event) {
    return "The lock \"" + configuration.getName() + "\" " + event;
  }

  private static final class JobLock extends AbstractSimpleLock {
    private final Lease lease;
    private final long grantedAtNanos = System.nanoTime();

    JobLock(Lease lease, LockConfiguration configuration) {
      super(configuration);
      this.lease = lease;
    }

    /** Never throws, because ShedLock would replace the job's result or exception with that. */
    @Override
    protected void doUnlock() {
      Duration left =
          lockConfiguration.getLockAtLeastFor().minusNanos(System.nanoTime() - grantedAtNanos);
      try {
        boolean wasHeld = left.isNegative() ? lease.release() : lease.endIn(left);
        if (!wasHeld) {
          LOG.log(
              Level.WARNING,
              describe(lockConfiguration, "ended before its job did. Is lockAtMostFor too short?"));
        }
      } catch (HoldfastException e) {
        LOG.log(Level.WARNING, describe(lockConfiguration, "may stay held for lockAtMostFor"), e);
      }
    }

    @Override
    protected Optional<SimpleLock> doExtend(LockConfiguration next) {
      try {
        return lease.endIn(atMostOf(next))
            ? Optional.of(new JobLock(lease, next))
            : Optional.empty();
      } catch (HoldfastException e) {
        throw new LockException(describe(next, "was not extended: " + e.getMessage()), e);
      }
    }
  }
}
