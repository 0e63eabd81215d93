package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Predicate;

/** One request with its retries. Once it is submitted, it belongs to the event loop. */
final class Call {
  static final long NEVER = Long.MAX_VALUE;

  /** Gets the final response, which is empty if none came, and the error unless it succeeded. */
  interface Handler {
    void done(Message response, HoldfastException error);
  }

  final String op;

  /** Empty for a session. */
  final String name;

  /** It moves at the interim response of an early release, and in {@link #staysOpen}. */
  long giveUpAt;

  /** The lock token or session id, or empty. */
  String token;

  Map<String, Object> fields = Map.of();
  Handler handler;

  /** Runs whenever the service has queued the wait, or has put the watch in place. */
  Runnable accepted = () -> {};

  /**
   * Runs after the handler if that got the success of a renewal's older copy. The newest copy may
   * still find the claim gone, and makes the service send the claim's events to the new link.
   */
  Predicate<Call> staysOpen = _ -> false;

  /** Whether the call is open, so that it can time out or fail, but must not be sent yet. */
  boolean isHeldBack;

  /** Whether the call is not retried if it is throttled, because its group slows down instead. */
  boolean isPipelined;

  /** 0 if the call does not wait. */
  long waitUntil;

  /** Unless it is 0, each copy asks for a TTL that lasts until this time. */
  long ttlUntil;

  /** Whether the call needs short pauses between retries, although it does not wait. */
  boolean isUrgent;

  /** Whether a closed client still sends the call. */
  boolean outlivesClose;

  /**
   * For a release: no copy of the acquire can still arrive, so the service can forget the token.
   */
  boolean wasAcquireSentOnce;

  /** For a release: whether it asks for an interim response. It does so until it has had one. */
  boolean isEarly;

  long id;

  /** The id of the first copy, which orders the calls. */
  long firstId;

  Moment sentAt;
  long firstSentAt;

  /** If it is above 1, an earlier copy may have taken effect, or may do so at any later time. */
  int sends;

  /** Whether the last copy has had no response or event. */
  boolean isInFlight;

  /** When the last copy was sent, in the time that {@link Leaving} counts in ticks. */
  long sentAtTickMs;

  int retries;
  long resendAt = NEVER;

  /** The last response that caused a retry. */
  volatile HoldfastException rejection;

  Call(String op, String name, String token, long timeoutMs) {
    this.op = op;
    this.name = name;
    this.token = token;
    this.giveUpAt = EventLoop.now() + timeoutMs;
  }

  /** Returns whether a copy may still take effect after this final response. */
  boolean isUnaccountedFor(Message response) {
    boolean isUndecided =
        response.status() == 0 || (response.status() >= 500 && !yieldsTo(response));
    return sends > 1 || (sends == 1 && isUndecided);
  }

  boolean yieldsTo(Message response) {
    return isPipelined && isThrottled(response.code());
  }

  /** Returns whether the service had no capacity for a request, which had no effect. */
  static boolean isThrottled(String code) {
    return code.equals("rate_limited") || code.equals("overloaded");
  }

  /** Returns whether the server has yet to accept the last copy of a wait or watch. */
  boolean isUnconfirmed() {
    return isInFlight || rejection != null;
  }

  /**
   * Whether it is a forced release without a response. Another copy could evict the next holder.
   */
  boolean mayHaveForced() {
    return isInFlight && op.equals("force");
  }

  /** Returns the error that the caller gets if the call ends without a response. */
  HoldfastException failureFrom(HoldfastException cause) {
    return mayHaveForced() ? HoldfastException.unknownOutcome(cause) : cause;
  }

  boolean isRenewal() {
    return op.equals("renew") || op.equals("adopt") || op.equals("session.keepalive");
  }

  boolean needsShortPauses() {
    return isUrgent || waitUntil > 0;
  }

  Map<String, Object> toRequest(long waitMs) {
    Map<String, Object> request = new LinkedHashMap<>();
    request.put("id", id);
    request.put("op", op);
    if (!name.isEmpty()) {
      request.put("name", name);
    }
    if (!token.isEmpty()) {
      request.put(name.isEmpty() ? "sessionId" : "lockToken", token);
    }
    request.putAll(fields);
    if (ttlUntil > 0) {
      request.put("ttlMs", Math.max(ttlUntil - EventLoop.now(), Limits.TTL_MIN_MS));
    }
    if (waitMs > 0) {
      request.put("waitMs", waitMs);
    }
    if (wasAcquireSentOnce) {
      request.put("sentOnce", true);
    }
    return request;
  }

  /** Returns whether this is the acquire of a leadership or a firing. */
  boolean standsBy() {
    return fields.containsKey("standby") || fields.containsKey("firing");
  }
}
