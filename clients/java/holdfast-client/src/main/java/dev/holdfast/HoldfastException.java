package dev.holdfast;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.Json;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;

/** The base of all exceptions of the client. Match on {@link #code}, never on the message. */
public class HoldfastException extends RuntimeException implements Cloneable {
  private static final long serialVersionUID = 1;

  private final String code;
  private final boolean retryable;
  private final Duration retryAfter;
  private final String requestId;

  /** Null unless the response names one. */
  private final transient LockState.Holder holder;

  HoldfastException(String code, String message, boolean retryable, Throwable cause) {
    super(message, cause);
    this.code = code;
    this.retryable = retryable;
    this.retryAfter = Duration.ZERO;
    this.requestId = cause instanceof HoldfastException earlier ? earlier.requestId : "";
    this.holder = null;
  }

  HoldfastException(String code, String message, Message response) {
    super(message, null);
    this.code = code;
    this.retryable = response.flag("retryable");
    this.retryAfter = Duration.ofMillis(response.number("retryAfterMs"));
    this.requestId = response.string("requestId");
    this.holder = response.has("holder") ? LockState.Holder.of(response.object("holder")) : null;
  }

  /**
   * Returns the service's code, such as "forbidden", or the client's: "lock_lost", "unavailable",
   * "closed", "server_too_old", or "cancelled" after an interrupt or a stop.
   */
  public String code() {
    return code;
  }

  /** Returns whether the same call may succeed later. */
  public boolean isRetryable() {
    return retryable;
  }

  /** Returns the pause that the service suggests before a retry, or zero. */
  public Duration retryAfter() {
    return retryAfter;
  }

  /** Returns the id that finds a failure in the service's log, or an empty string. */
  public String requestId() {
    return requestId;
  }

  /** Returns the oldest holder of a lock that is held, or in use in another mode. */
  public Optional<LockState.Holder> holder() {
    return Optional.ofNullable(holder);
  }

  /** Returns a copy with the current thread's stack, because one failure can reach many callers. */
  HoldfastException forCaller() {
    try {
      return (HoldfastException) ((HoldfastException) clone()).fillInStackTrace();
    } catch (CloneNotSupportedException e) {
      throw new AssertionError(e);
    }
  }

  static HoldfastException badRequest(String message) {
    return new HoldfastException("bad_request", message, false, null);
  }

  static HoldfastException sessionBound(String action) {
    return new HoldfastException(
        "session_bound", "A lock in a session can't be " + action, false, null);
  }

  static HoldfastException ttlPending(String name, long pendingMs) {
    String risk = "A late copy of an earlier renewal may still give %s a TTL of %s ms";
    String message = risk.formatted(Json.write(name), pendingMs);
    return new HoldfastException(
        "ttl_pending", message + ", so it can't be extended beyond that", false, null);
  }

  /** Runs a call of the client, and reports an interrupt as Java's blocking methods do. */
  static <T> T interruptibly(Supplier<T> call) throws InterruptedException {
    try {
      return call.get();
    } catch (HoldfastException e) {
      if (e.code.equals("cancelled") && Thread.interrupted()) {
        throw (InterruptedException) new InterruptedException().initCause(e);
      }
      throw e;
    }
  }

  static HoldfastException serverTooOld(Endpoint endpoint) {
    String message =
        "The server is too old for this client: upgrade " + endpoint + " to 0.13.0 or later";
    return new HoldfastException("server_too_old", message, false, null);
  }

  static HoldfastException unknownOutcome(HoldfastException cause) {
    String message = "The request may have taken effect: read the lock before you retry (%s)";
    var ids = new Message(Map.of("requestId", cause.requestId()));
    return new HoldfastException("outcome_unknown", message.formatted(cause.getMessage()), ids);
  }

  static HoldfastException notRecorded(String name, HoldfastException cause) {
    String message =
        "The work of %s has succeeded, but may run again, because that was not recorded: %s";
    return new HoldfastException(
        "not_recorded", message.formatted(Json.write(name), cause.getMessage()), false, cause);
  }

  static HoldfastException sessionEnded() {
    return new HoldfastException("session_ended", "The session has ended", false, null);
  }

  static HoldfastException closed() {
    return new HoldfastException("closed", "The client was closed", false, null);
  }

  static HoldfastException stopped(String job, Exception cause) {
    return new HoldfastException(
        "cancelled", "The job " + Json.write(job) + " was stopped", false, cause);
  }

  static HoldfastException interrupted() {
    return new HoldfastException(
        "cancelled", "The thread was interrupted", false, new InterruptedException());
  }
}
