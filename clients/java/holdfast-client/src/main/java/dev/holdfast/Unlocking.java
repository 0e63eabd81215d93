package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.function.BiConsumer;

/**
 * Tells the service when a lease ends whose holder is done. A lease's TTL can be hours, so this
 * goes on through any error, and after the client has closed. It runs on the event loop.
 */
final class Unlocking {
  private final Keeper keeper;
  private final Connection connection;
  private final Grant grant;
  private final long ttlMs;
  private long giveUpAt = now() + Limits.RELEASE_RETRY_MS;
  private long endsAt;

  /** Null unless a request is open. */
  private Call call;

  /** Null once the callers have their result. */
  private BiConsumer<Boolean, HoldfastException> callers;

  private long callersLeaveAt;

  /** {@code ttlMs} is the longest TTL that the service may have. */
  Unlocking(Keeper keeper, Grant grant, long ttlMs) {
    this.keeper = keeper;
    this.connection = keeper.connection;
    this.grant = grant;
    this.ttlMs = ttlMs;
  }

  boolean isOpen() {
    return call != null;
  }

  /** Within the timeout, {@code done} learns whether the lease had ended before, or the error. */
  void start(long time, BiConsumer<Boolean, HoldfastException> done) {
    if (callers == null) {
      callers = done;
      callersLeaveAt = now() + connection.settings.timeoutMs();
    } else {
      callers = callers.andThen(done);
    }
    endAt(time);
  }

  /** Replaces the open request. */
  void endAt(long time) {
    endsAt = time;
    keeper.leases.add(this);
    send(0);
  }

  void warn(String detail) {
    Log.write(
        Level.WARNING,
        "The lock " + Json.write(grant.name) + " may stay held until its TTL ends: " + detail);
  }

  private void send(long pauseMs) {
    if (call != null) {
      connection.forget(call);
    }
    long timeoutMs = (callers == null ? giveUpAt : callersLeaveAt) - now();
    Call next = endsAt > now() ? grant.renewal(timeoutMs) : grant.releaseCall(timeoutMs);
    next.ttlUntil = next.op.equals("renew") ? endsAt : 0;
    next.isUrgent = true;
    next.handler = (response, error) -> done(next, response, error);
    call = next;
    connection.submit(next, pauseMs);
  }

  private void done(Call ended, Message response, HoldfastException error) {
    HoldfastException failure = response.isGone() ? null : error;
    if (callers != null) {
      // After a retry, an earlier copy of a release may have been what ended the lease.
      callers.accept(response.isGone() && (ended.sends == 1 || endsAt > now()), failure);
      callers = null;
    }
    if (connection.isClosed()) {
      giveUpAt = Math.min(giveUpAt, now() + ttlMs + connection.settings.timeoutMs());
    }
    if (failure != null && now() < giveUpAt) {
      Log.write(Level.DEBUG, "Retrying an unlock after " + failure.getMessage());
      send(failure instanceof UnavailableException ? 0 : Limits.BACKOFF_WAITING_MAX_MS);
      return;
    }
    call = null;
    keeper.leases.remove(this);
    if (failure != null) {
      warn(failure.getMessage());
    }
  }
}
