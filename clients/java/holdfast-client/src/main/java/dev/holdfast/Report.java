package dev.holdfast;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.holdfast.Observer.Observation;
import dev.holdfast.Observer.Subject;
import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.Limits;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * Tells the {@link Observer} of one acquire, and of its locks. The observer is the application's
 * code, so it never runs on the event loop, and its exceptions reach no caller.
 */
final class Report {
  /**
   * An observer that blocks also blocks new acquires, so the queue is no longer than the number of
   * locks.
   */
  private static final Executor BACKGROUND =
      new ThreadPoolExecutor(
          0,
          1,
          Limits.THREAD_IDLE_MS,
          MILLISECONDS,
          new LinkedBlockingQueue<>(),
          task -> Daemons.newThread("reports", task));

  private static final AtomicBoolean HAS_WARNED = new AtomicBoolean();

  /** Reports the end of one lock. */
  final class Hold {
    private final Supplier<String> outcome;
    private final long grantedAt = System.nanoTime();
    private volatile Duration held;
    private boolean isReported;

    /**
     * Whether the holder is releasing, and then calls {@link #reportEnd} before the JVM can exit.
     */
    volatile boolean isReleasedByHolder;

    private Hold(Supplier<String> outcome) {
      this.outcome = outcome;
    }

    Report report() {
      return Report.this;
    }

    /** Any thread may call it. */
    void ended() {
      try {
        if (held == null) {
          held = since(grantedAt);
          if (!isReleasedByHolder) {
            BACKGROUND.execute(this::reportEnd);
          }
        }
      } catch (OutOfMemoryError e) {
        // The loss signals come first. The holder's release still reports the end.
      }
    }

    /** Returns when the observer knows that the lock has ended. */
    synchronized void reportEnd() {
      if (isReported) {
        return;
      }
      isReported = true;
      String how = outcome.get();
      run(() -> observation.lockEnded(how, held == null ? since(grantedAt) : held));
      boolean isLost = !how.equals("released") && !how.equals("detached");
      if (subject.firing() == null && (isLost || heldLocks.decrementAndGet() == 0)) {
        done(isLost ? "lock_lost" : "completed");
      }
    }
  }

  private final Connection connection;
  private final Subject subject;
  private final AtomicInteger heldLocks;
  private final AtomicBoolean isDone = new AtomicBoolean();

  /** Null if the observer has thrown. */
  private final Observation observation;

  private Duration waited;

  private Report(Connection connection, Subject subject) {
    this.connection = connection;
    this.subject = subject;
    heldLocks = new AtomicInteger(subject.names().size());
    observation = guarded(() -> connection.settings.observer().observe(subject));
  }

  /** Reports the acquire of anything but a lease. {@code call} gets the fields of its requests. */
  static <T extends Held> T acquire(
      Connection connection,
      Subject subject,
      Map<String, Object> fields,
      Function<Map<String, Object>, T> call) {
    var report = new Report(connection, subject);
    T held = report.await(fields, call);
    List<Claim> claims = held.claims();
    try {
      claims.forEach(claim -> claim.reportTo(report.new Hold(claim::outcome)));
      report.acquired(held instanceof HeldLock lock ? lock.fencingToken() : 0);
    } catch (OutOfMemoryError e) {
      Held.drop(claims);
      throw e;
    }
    return held;
  }

  static Lease acquireLease(
      Connection connection,
      String name,
      Map<String, Object> fields,
      Function<Map<String, Object>, Lease> call) {
    var report = new Report(connection, new Subject("lock", List.of(name), null));
    Lease lease = report.await(fields, call);
    // Nothing renews a lease, or tells its holder of its end. So an observer must not use it up.
    BACKGROUND.execute(() -> report.acquired(lease.fencingToken()));
    lease.reportTo(report.new Hold(lease::outcome));
    return lease;
  }

  SpanScope makeCurrent() {
    SpanScope scope = observation == null ? null : guarded(observation::makeCurrent);
    return scope == null ? SpanScope.NONE : () -> run(scope::close);
  }

  void done(String outcome) {
    if (!isDone.getAndSet(true)) {
      run(() -> observation.done(outcome));
    }
  }

  private <T> T await(Map<String, Object> fields, Function<Map<String, Object>, T> call) {
    Map<String, Object> traced = new LinkedHashMap<>(fields);
    run(() -> traced.compute("traceparent", (_, _) -> observation.traceparent()));
    long startedAt = System.nanoTime();
    try {
      T result = call.apply(traced);
      waited = since(startedAt);
      return result;
    } catch (HoldfastException e) {
      Duration took = since(startedAt);
      run(() -> observation.rejected(e));
      run(() -> observation.acquired(e.code(), took, 0));
      done(e.code());
      throw e;
    }
  }

  private void acquired(long fencingToken) {
    run(() -> observation.acquired("acquired", waited, fencingToken));
  }

  private static Duration since(long nanos) {
    return Duration.ofNanos(System.nanoTime() - nanos);
  }

  private void run(Runnable call) {
    if (observation != null) {
      guarded(() -> {
        call.run();
        return null;
      });
    }
  }

  /**
   * Returns null if the call throws. An exporter neither sees nor clears the caller's interrupt.
   */
  private <T> T guarded(Supplier<T> call) {
    boolean wasInterrupted = Thread.interrupted();
    try {
      return call.get();
    } catch (Throwable e) {
      if (!HAS_WARNED.getAndSet(true)) {
        connection.warn("Some spans or metrics are missing, because the observer threw " + e);
      }
      return null;
    } finally {
      if (wasInterrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }
}
