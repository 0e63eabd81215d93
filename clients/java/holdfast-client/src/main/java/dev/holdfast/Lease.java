package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/**
 * An exclusive lock for a fixed time, without renewal or a loss signal.
 *
 * <p>The client releases it when the time is over, so neither the shortest TTL of one second nor a
 * failover, which restarts TTLs, makes it last longer. Once the client is closed, only the TTL is
 * left to end it. Its methods also work then, and on an interrupted thread.
 */
public final class Lease {
  /** The longest time for which a lease can be acquired or extended. */
  public static final Duration DURATION_MAX = Duration.ofMillis(Limits.TTL_MAX_MS);

  private final Grant grant;
  private final Connection connection;
  private final long fencingToken;

  // These belong to the event loop.
  private long endsAt;
  private EventLoop.Timer timer;
  private boolean isReleased;

  /** The TTLs of renewals that may still take effect, after any later one. */
  private final Map<Call, Long> pendingTtls = new HashMap<>();

  private Lease(Grant grant, Message response, long durationMs) {
    this.grant = grant;
    this.connection = grant.connection;
    this.fencingToken = response.number("fencingToken");
    endAt(now() + durationMs);
  }

  static Optional<Lease> tryAcquire(Connection connection, String name, Duration duration) {
    long durationMs = millisOf(duration);
    var fields = connection.settings.fieldsWithTtl(Math.max(durationMs, Limits.TTL_MIN_MS));
    Acquiring.Factory<Lease> factory =
        (grant, sentAt, response) -> new Lease(grant, response, durationMs);
    try {
      return Optional.of(
          new Acquiring<>(connection, Checks.name(name), fields, 0, null, factory).await());
    } catch (LockHeldException e) {
      return Optional.empty();
    }
  }

  /** See {@link HeldLock#fencingToken}. */
  public long fencingToken() {
    return fencingToken;
  }

  /**
   * Makes the lease end after this time from now, which may be sooner or later than before. If this
   * throws, the sooner of the two ends applies.
   *
   * @return false if the lease has ended, or if a late copy of an earlier call could end it sooner
   */
  public boolean endIn(Duration duration) {
    long durationMs = millisOf(duration);
    var outcome = new Outcome<Boolean>();
    connection.loop.post(() -> renew(durationMs, outcome));
    return outcome.await();
  }

  /**
   * Ends the lease now.
   *
   * @return false if it had ended before
   * @throws UnavailableException if no response came; the release goes on in the background
   */
  public boolean release() {
    var outcome = new Outcome<Boolean>();
    connection.loop.post(() -> end(outcome));
    return outcome.await();
  }

  private static long millisOf(Duration duration) {
    return Checks.millis("The duration of a lease", duration, 0, Limits.TTL_MAX_MS);
  }

  private boolean isOver() {
    return isReleased || now() > endsAt;
  }

  private void renew(long durationMs, Outcome<Boolean> outcome) {
    if (isOver()) {
      end(outcome);
      return;
    } else if (pendingTtls.values().stream().anyMatch(ttlMs -> ttlMs < durationMs)) {
      Log.write(
          Level.WARNING,
          "The lease "
              + Json.write(grant.name)
              + " is not extended: a shorter renewal may still arrive");
      outcome.settle(false, null);
      return;
    }
    long wantedEnd = now() + durationMs;
    long ttlMs = Math.max(durationMs, Limits.TTL_MIN_MS);
    endAt(Math.min(endsAt, wantedEnd));
    Call call = grant.renewal(connection.settings.timeoutMs());
    call.fields = Map.of("ttlMs", ttlMs);
    pendingTtls.put(call, ttlMs);
    call.handler =
        (response, error) -> {
          if (!call.isUnaccountedFor(response)) {
            pendingTtls.remove(call);
          }
          // If the timer has released the lease meanwhile, that was on time only for a sooner end.
          boolean isApplied = error == null && (!isReleased || endsAt == wantedEnd);
          if (isApplied) {
            endAt(wantedEnd);
          }
          outcome.settle(isApplied, response.isGone() ? null : error);
        };
    connection.submit(call);
  }

  private void end(Outcome<Boolean> outcome) {
    boolean wasHeld = !isOver();
    isReleased = true;
    connection.loop.cancel(timer);
    grant.release((wasGone, error) -> outcome.settle(wasHeld && !wasGone, wasHeld ? error : null));
  }

  private void endAt(long time) {
    endsAt = time;
    connection.loop.cancel(timer);
    if (!isReleased && !connection.isClosed()) {
      // The clock rounds down, and the release must not be early.
      timer =
          connection.loop.after(
              time + 1 - now(),
              () -> {
                isReleased = true;
                grant.abandon(Limits.RELEASE_RETRY_MS);
              });
    }
  }
}
