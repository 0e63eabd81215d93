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
 * Keeps ShedLock's locks in Holdfast, each as a {@link Lease}. As in ShedLock's own providers,
 * lockAtLeastFor counts from the attempt. lockAtMostFor counts from the grant. Both run on a
 * monotonic clock.
 *
 * <p>A lockAtMostFor of more than 24 hours throws {@link IllegalArgumentException}. Extending a
 * lock replaces both times, counted from then. After an extension had to be sent twice, a longer
 * one fails, because the late copy could shorten the lock again.
 *
 * <p>In an outage, acquiring throws LockException after the client's timeout, and the job does not
 * run. An extension retries until it succeeds, the lock ends, or its thread is interrupted, so give
 * the executor of a KeepAliveLockProvider a thread for each job that can run at once. An unlock
 * returns after the timeout at the latest, and is retried in the background for 24 hours. Closing
 * the client waits for it for one more timeout, and retries then go on for lockAtMostFor or until
 * the JVM exits.
 *
 * <p>At shutdown, a running job keeps its lock. Spring Boot waits 30 seconds for the job and then
 * interrupts it; plain Spring interrupts it after closing the client. A job that ends within 4
 * seconds of that interrupt releases its lock: closing the client waits 5 seconds for running jobs,
 * and the JVM's exit waits 10.
 *
 * <p>If the client reports to OpenTelemetry, the lock's span is current from lock to unlock. Call
 * both on one thread, as ShedLock's executor does.
 *
 * <p>Warnings go to SLF4J as "dev.holdfast.shedlock".
 */
public class HoldfastLockProvider implements ExtensibleLockProvider {
  private final Holdfast client;
  private final String prefix;

  /** The provider does not close the client. Closing it releases no lock of a running job. */
  public HoldfastLockProvider(Holdfast client) {
    this(client, "");
  }

  /**
   * A lock's name is the prefix and then ShedLock's name. ShedLock's providers for Redis have the
   * prefix "job-lock:default:" by default.
   */
  public HoldfastLockProvider(Holdfast client, String prefix) {
    this.client = requireNonNull(client, "client");
    this.prefix = requireNonNull(prefix, "prefix");
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    var params = JobLock.Params.of(prefix, configuration);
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
    var lock = new JobLock(lease, params, lease.makeCurrent());
    if (!configuration.getLockAtLeastFor().isZero() && params.atLeastLeft().isZero()) {
      lock.warn(
          "was granted after its lockAtLeastFor, so its job may have just run elsewhere", null);
    }
    return lock;
  }
}
