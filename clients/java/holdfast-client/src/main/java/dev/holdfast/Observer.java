package dev.holdfast;

import java.time.Duration;
import java.util.List;

/**
 * Hears of a client's acquires, and of how their locks end. The module holdfast-opentelemetry has
 * one for OpenTelemetry. Its methods may block or throw, which delays no renewal and fails no call.
 */
public interface Observer {
  /**
   * What a call acquires. {@code kind} is "lock", "group", "leadership", "firing" or "adoption".
   * {@code firing} is the key of a firing, or null.
   */
  record Subject(String kind, List<String> names, String firing) {}

  /** Follows one acquire, and the locks that it gets. Any thread may call it. */
  interface Observation {
    /** Returns the W3C trace context for the service's spans, or null. */
    String traceparent();

    /** Gets the error of an acquire, just before {@link #acquired}. */
    default void rejected(HoldfastException error) {}

    /** Gets "acquired" or the code of the error. The fencing token is 0 for a group. */
    void acquired(String outcome, Duration waited, long fencingToken);

    /** See {@link Held#makeCurrent}. */
    SpanScope makeCurrent();

    /** Called once for each lock, with "released", "detached" or the reason of its loss. */
    void lockEnded(String outcome, Duration held);

    /**
     * Called once: when the acquire has failed, a lock is lost, all locks have ended, or a firing
     * is over. It gets the outcome of the failed acquire, "completed", "lock_lost", "not_recorded"
     * or "failed".
     */
    void done(String outcome);
  }

  /** Called before each acquire, on the caller's thread. */
  Observation observe(Subject subject);
}
