package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;

/** A time on two clocks, because the monotonic one may stop while the machine sleeps. */
record Moment(long monotonicMs, long wallMs) {
  static Moment now() {
    return new Moment(EventLoop.now(), System.currentTimeMillis());
  }

  /**
   * Returns until when a claim can be trusted whose request was sent at this moment. The service
   * starts the TTL between the request and its response, so the client never stops later.
   */
  Moment deadline(Message response, long pendingTtlMs) {
    long promisedMs =
        Math.min(response.number("waitedMs") + response.number("expiresInMs"), pendingTtlMs);
    long trustedMs = promisedMs - promisedMs / Limits.MARGIN_DIVISOR - Limits.MARGIN_MS;
    return new Moment(monotonicMs + trustedMs, wallMs + trustedMs);
  }

  long msLeft() {
    return Math.min(monotonicMs - EventLoop.now(), wallMs - System.currentTimeMillis());
  }
}
