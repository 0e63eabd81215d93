package dev.holdfast.shedlock;

import dev.holdfast.HoldfastException;
import dev.holdfast.Lease;
import dev.holdfast.SpanScope;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Loggers;
import java.time.Duration;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;

/**
 * The lock of one run of a job, until it is unlocked or extended.
 *
 * <p>It does not extend AbstractSimpleLock, which rejects an unlock after a failed extension.
 * ShedLock's own executor makes that call, and the lease may still be held then.
 */
final class JobLock implements SimpleLock {
  private final Lease lease;
  private final Params params;

  /** Keeps the lease's span current on the job's thread. */
  private final SpanScope scope;

  private volatile boolean isValid = true;

  /** A configuration, with the end of lockAtLeastFor on the monotonic clock. */
  record Params(String name, Duration atMost, long atLeastUntilNanos) {
    static Params of(String prefix, LockConfiguration configuration) {
      String name = prefix + configuration.getName();
      Duration atLeast = configuration.getLockAtLeastFor();
      Duration left = Duration.between(ClockProvider.now(), configuration.getLockAtLeastUntil());
      Duration atMost = configuration.getLockAtMostFor();
      if (atMost.compareTo(Lease.DURATION_MAX) > 0) {
        throw new IllegalArgumentException(
            describe(
                name, "has lockAtMostFor " + atMost + ", but Holdfast allows at most 24 hours"));
      }
      // The wall clock may have been set back since the attempt.
      long leftNanos =
          left.isNegative() ? 0 : (left.compareTo(atLeast) < 0 ? left : atLeast).toNanos();
      return new Params(name, atMost, System.nanoTime() + leftNanos);
    }

    Duration atLeastLeft() {
      return Duration.ofNanos(Math.max(0, atLeastUntilNanos - System.nanoTime()));
    }
  }

  JobLock(Lease lease, Params params, SpanScope scope) {
    this.scope = scope;
    this.lease = lease;
    this.params = params;
  }

  static String describe(String name, String event) {
    return "The lock \"" + name + "\" " + event;
  }

  /** Only logs a failure, because ShedLock would replace the job's result or exception with it. */
  @Override
  public void unlock() {
    checkValid();
    isValid = false;
    scope.close();
    try {
      if (!lease.releaseIn(params.atLeastLeft())) {
        warn("ended before its job did. Is lockAtMostFor too short?", null);
      }
    } catch (HoldfastException e) {
      warn("is not unlocked yet, and the client keeps trying", e);
    }
  }

  /**
   * Retries until the lease has ended. KeepAliveLockProvider never extends a lock again after an
   * exception or an empty result, and a result without confirmation would mislead other callers.
   */
  @Override
  public Optional<SimpleLock> extend(Duration atMost, Duration atLeast) {
    checkValid();
    Params next =
        Params.of("", new LockConfiguration(ClockProvider.now(), params.name, atMost, atLeast));
    for (boolean isFirst = true; ; isFirst = false) {
      try {
        if (!lease.endIn(atMost)) {
          warn("was not extended, so another instance may run its job too", null);
          return Optional.empty();
        }
        isValid = false;
        return Optional.of(new JobLock(lease, next, scope));
      } catch (HoldfastException e) {
        if (isFirst) {
          warn("is not extended yet, and the client keeps trying until it ends", e);
        }
        pauseAfter(e);
      }
    }
  }

  void warn(String event, Throwable cause) {
    Loggers.warn("dev.holdfast.shedlock", describe(params.name, event), cause);
  }

  private void pauseAfter(HoldfastException failure) {
    try {
      Thread.sleep(Limits.RETRY_MIN_MS);
    } catch (InterruptedException e) {
      String event = "was not extended before an interrupt: " + failure.getMessage();
      warn(event, null);
      Thread.currentThread().interrupt();
      throw new LockException(describe(params.name, event), failure);
    }
  }

  private void checkValid() {
    if (!isValid) {
      throw new IllegalStateException(describe(params.name, "was already unlocked or extended"));
    }
  }
}
