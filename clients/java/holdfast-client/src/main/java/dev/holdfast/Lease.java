package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;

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

  private final Keeper keeper;
  private final Grant grant;
  private final Connection connection;
  private final long fencingToken;

  /** Null unless the client has an observer. */
  private volatile Report.Hold hold;

  /** How the holder's time has ended, or null. */
  private volatile String ending;

  // These belong to the event loop.
  private long endsAt;
  private EventLoop.Timer timer;
  private boolean isReleased;
  private long longestTtlMs;
  private Thread holder;

  /** Null until the holder is done. */
  private Unlocking unlocking;

  /** The TTLs of renewals that may still take effect, after any later one. */
  private final Map<Call, Long> pendingTtls = new HashMap<>();

  /** The shortest such TTL of the renewals that have ended. */
  private long strayTtlMs = Limits.FOREVER_MS;

  private Lease(Keeper keeper, Grant grant, Message response, long durationMs) {
    this.keeper = keeper;
    longestTtlMs = durationMs;
    this.grant = grant;
    this.connection = grant.connection;
    this.fencingToken = response.number("fencingToken");
    endAt(now() + durationMs);
  }

  static Optional<Lease> tryAcquire(Keeper keeper, String name, Duration duration) {
    Connection connection = keeper.connection;
    long durationMs = millisOf(duration);
    var fields = connection.settings.fieldsWithTtl(Math.max(durationMs, Limits.TTL_MIN_MS));
    Acquiring.Factory<Lease> factory =
        (grant, sentAt, response) -> new Lease(keeper, grant, response, durationMs);
    Checks.name(name);
    Function<Map<String, Object>, Lease> acquire =
        given -> new Acquiring<>(keeper, name, given, 0, null, factory, Lease::expire).await();
    try {
      return Optional.of(
          connection.settings.observer() == null
              ? acquire.apply(fields)
              : Report.acquireLease(connection, name, fields, acquire));
    } catch (LockHeldException e) {
      return Optional.empty();
    }
  }

  /** See {@link HeldLock#fencingToken}. */
  public long fencingToken() {
    return fencingToken;
  }

  /** See {@link Held#makeCurrent}. */
  public SpanScope makeCurrent() {
    return hold == null ? SpanScope.NONE : hold.report().makeCurrent();
  }

  /**
   * Makes the lease end after this time from now, which may be sooner or later than before. If this
   * throws, the sooner of the two ends applies.
   *
   * @return false if the lease has ended, or if a late copy of an earlier call could end it sooner
   */
  public boolean endIn(Duration duration) {
    long durationMs = millisOf(duration);
    var outcome = new Outcome<Boolean>(connection.settings.giveUpAt());
    connection.loop.post(
        () -> renew(durationMs, outcome),
        () -> outcome.settle(null, UnavailableException.failedTask()));
    return outcome.await();
  }

  /**
   * Ends the lease now.
   *
   * @return false if it had ended before
   * @throws UnavailableException if no response came; the release goes on in the background
   */
  public boolean release() {
    return releaseIn(Duration.ZERO);
  }

  /**
   * Says that the holder is done, and ends the lease after this time from now at the latest. It
   * can't be extended afterwards.
   *
   * @return false if it had ended before
   * @throws HoldfastException if the service has not confirmed it within the timeout; the request
   *     is retried in the background for 24 hours, or for the lease's duration after a close
   */
  public boolean releaseIn(Duration duration) {
    long time = now() + millisOf(duration);
    var outcome = new Outcome<Boolean>(connection.settings.giveUpAt());
    Runnable task = () -> unlock(time, outcome);
    if (hold != null) {
      hold.isReleasedByHolder = true;
    }
    connection.loop.post(task, task);
    try {
      return outcome.await();
    } finally {
      if (hold != null) {
        hold.reportEnd();
      }
    }
  }

  /**
   * Says that the current thread will release the lease, so closing the client on another thread
   * waits for that during its grace period, and so does the JVM's exit for up to ten seconds.
   */
  public void expectRelease() {
    Thread current = Thread.currentThread();
    var outcome = new Outcome<Void>(connection.settings.giveUpAt());
    connection.loop.post(() -> {
      holder = current;
      if (unlocking == null && !isOver() && !connection.isClosed()) {
        keeper.leases.add(this);
      }
      outcome.settle(null, null);
    });
    try {
      // Once the JVM's shutdown has begun, it is too late to add the hook.
      outcome.await();
    } catch (UnavailableException stalled) {
      connection.warn("The JVM's exit may not wait for a lease: " + stalled.getMessage());
    }
  }

  void reportTo(Report.Hold given) {
    hold = given;
    if (ending != null) {
      given.ended();
    }
  }

  String outcome() {
    return ending == null ? "released" : ending;
  }

  private void endAs(String how) {
    if (ending == null) {
      ending = how;
      if (hold != null) {
        hold.ended();
      }
    }
  }

  boolean isInUse(Thread closer) {
    return unlocking == null && !isOver() && !holder.equals(closer) && holder.isAlive();
  }

  void warn(String event) {
    if (!isOver()) {
      Log.write(
          Level.WARNING,
          "The lock "
              + Json.write(grant.name)
              + " is in use while "
              + event
              + ". Unless it is released, it stays held for "
              + Duration.ofSeconds((endsAt - now()) / 1_000));
    }
  }

  private static long millisOf(Duration duration) {
    return Checks.millis("The duration of a lease", duration, 0, Limits.TTL_MAX_MS);
  }

  private boolean isOver() {
    return isReleased || now() > endsAt;
  }

  private void renew(long durationMs, Outcome<Boolean> outcome) {
    if (isOver() || unlocking != null) {
      outcome.settle(false, null);
      return;
    } else if (strayTtlMs < durationMs
        || pendingTtls.values().stream().anyMatch(ttlMs -> ttlMs < durationMs)) {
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
    longestTtlMs = Math.max(longestTtlMs, ttlMs);
    Call call = grant.renewal(connection.settings.timeoutMs());
    call.isUrgent = true;
    call.fields = Map.of("ttlMs", ttlMs);
    pendingTtls.put(call, ttlMs);
    call.handler =
        (response, error) -> {
          if (call.isUnaccountedFor(response)) {
            strayTtlMs = Math.min(strayTtlMs, ttlMs);
          }
          pendingTtls.remove(call);
          // If the timer has released the lease meanwhile, that was on time only for a sooner end.
          boolean isApplied =
              error == null && unlocking == null && (!isReleased || endsAt == wantedEnd);
          if (isApplied) {
            endAt(wantedEnd);
          }
          outcome.settle(isApplied, response.isGone() ? null : error);
        };
    connection.submit(call);
  }

  private void unlock(long time, Outcome<Boolean> outcome) {
    boolean wasHeld = !isOver();
    if (unlocking == null) {
      unlocking = new Unlocking(keeper, grant, longestTtlMs);
    }
    // A retry of an extension would undo the unlock.
    for (Call extension : List.copyOf(pendingTtls.keySet())) {
      connection.fail(extension, new UnavailableException("The lease was released first", null));
    }
    isReleased = !wasHeld || time <= now();
    endAt(Math.min(endsAt, time));
    unlocking.start(
        isReleased ? 0 : endsAt,
        (wasGone, error) -> {
          if (wasHeld && wasGone) {
            ending = "not_held";
          }
          outcome.settle(wasHeld && !wasGone, wasHeld ? error : null);
        });
    keeper.leases.remove(this);
    endAs(wasHeld ? "released" : "expired");
  }

  private void expire() {
    isReleased = true;
    connection.loop.cancel(timer);
    keeper.leases.remove(this);
    if (unlocking != null && unlocking.isOpen()) {
      unlocking.endAt(0);
    } else {
      grant.abandon(Limits.RELEASE_RETRY_MS);
    }
    endAs("expired");
  }

  private void endAt(long time) {
    endsAt = time;
    connection.loop.cancel(timer);
    if (!isReleased && !connection.isClosed()) {
      // The clock rounds down, and the release must not be early.
      timer =
          connection.loop.after(
              time + 1 - now(), () -> connection.loop.guard(this::expire, this::expire));
    }
  }
}
