package dev.holdfast.shedlock;

import static java.util.Objects.requireNonNull;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastException;
import dev.holdfast.Lease;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;

/**
 * Keeps ShedLock's locks in Holdfast, each as a {@link Lease} under its own name. As in ShedLock's
 * own providers, lockAtLeastFor counts from the attempt. lockAtMostFor counts from the grant. Both
 * run on a monotonic clock.
 */
public class HoldfastLockProvider implements ExtensibleLockProvider {
  private final Holdfast client;

  /** The provider does not close the client. Closing it releases no lock of a running job. */
  public HoldfastLockProvider(Holdfast client) {
    this.client = requireNonNull(client, "client");
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    var params = JobLock.Params.of(configuration);
    try {
      return client
          .tryLease(params.name(), params.atMost())
          .map(lease -> begin(lease, params, configuration));
    } catch (HoldfastException e) {
      throw new LockException(
          JobLock.describe(params.name(), "was not acquired: " + e.getMessage()), e);
    }
  }

  private static JobLock begin(
      Lease lease, JobLock.Params params, LockConfiguration configuration) {
    lease.expectRelease();
    var lock = new JobLock(lease, params);
    if (!configuration.getLockAtLeastFor().isZero() && params.atLeastLeft().isZero()) {
      lock.warn(
          "was granted after its lockAtLeastFor, so its job may have just run elsewhere", null);
    }
    return lock;
  }
}
