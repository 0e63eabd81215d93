package dev.holdfast;

import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/** Identifies a claim or, with an empty name, a session, and ends it. It runs on the event loop. */
final class Grant {
  final Connection connection;
  final String name;
  final String token;

  /** Null unless the lock is bound to a session. */
  final Claim session;

  final boolean hasLockDelay;
  final boolean isFiring;
  final boolean isLeadership;
  private final boolean wasSentOnce;

  /** What each release reports for a firing, or null. Any thread may set it. */
  volatile String outcome;

  Grant(Connection connection, Call call, Claim session, boolean wasSentOnce) {
    this.connection = connection;
    this.name = call.name;
    this.token = call.token;
    this.session = session;
    this.hasLockDelay = call.fields.get("lockDelayMs") instanceof Long ms && ms > 0;
    this.isFiring = call.fields.containsKey("firing");
    this.isLeadership = call.fields.containsKey("standby");
    this.wasSentOnce = wasSentOnce;
  }

  /** For an adopted lock. */
  Grant(Connection connection, String name, String token) {
    this(connection, new Call("adopt", name, token, 0), null, false);
  }

  Call renewal(long timeoutMs) {
    return callOf(name.isEmpty() ? "session.keepalive" : "renew", timeoutMs);
  }

  /**
   * Tells {@code done} whether the claim had certainly ended before, or the error. After a
   * temporary failure the release goes on in the background.
   */
  void release(BiConsumer<Boolean, HoldfastException> done) {
    Call call = releaseCall(connection.settings.timeoutMs());
    call.handler =
        (response, error) -> {
          if (error != null
              && !response.isGone()
              && ((error.isRetryable() && !connection.isClosed()) || isKeptBySession())) {
            abandon(Limits.RELEASE_RETRY_MS);
          }
          // After a retry, an earlier copy may have been what ended the claim.
          done.accept(response.isGone() && call.sends == 1, response.isGone() ? null : error);
        };
    if (!name.isEmpty() && !isFiring && !connection.isClosed()) {
      connection.early.mark(
          call, (response, error) -> endedInBackground(response, error, Limits.RELEASE_RETRY_MS));
    }
    connection.submit(call);
  }

  /**
   * Sets the TTL for the last time. Tells {@code done} whether the claim had ended, or the error.
   */
  void keep(long keepMs, BiConsumer<Boolean, HoldfastException> done) {
    Call call = renewal(connection.settings.timeoutMs());
    call.fields = Map.of("ttlMs", keepMs);
    call.handler = (response, error) -> done.accept(response.isGone(), error);
    connection.submit(call);
  }

  /**
   * Tells {@code done} the error, or null. After an error the release goes on in the background.
   */
  void recordSuccess(long timeoutMs, Consumer<HoldfastException> done) {
    outcome = "succeeded";
    Call call = releaseCall(timeoutMs);
    call.handler =
        (response, error) -> {
          if (error != null && error.code().equals("closed")) {
            // A close fails all open calls when it disconnects, but the caller is still waiting.
            connection.submit(call);
            return;
          } else if (error != null && !response.isGone()) {
            abandon(Limits.RELEASE_RETRY_MS);
          }
          done.accept(error == null ? null : HoldfastException.notRecorded(name, error));
        };
    connection.submit(call);
  }

  /** Ends any claim or wait of the token in the background. */
  void abandon(long retryMs) {
    Call call =
        releaseCall(Math.max(connection.settings.timeoutMs(), connection.isClosed() ? 0 : retryMs));
    call.handler = (response, error) -> endedInBackground(response, error, retryMs);
    connection.submit(call);
  }

  private void endedInBackground(Message response, HoldfastException error, long retryMs) {
    if (error == null || response.isGone()) {
      return;
    }
    if (isKeptBySession()) {
      Log.write(
          Level.WARNING, "Retrying the release of " + Json.write(name) + ": " + error.getMessage());
      connection.loop.after(Limits.BACKOFF_MAX_MS, () -> abandon(retryMs));
    } else {
      String subject = name.isEmpty() ? "A session" : "The lock " + Json.write(name);
      Log.write(
          Level.WARNING, subject + " may stay held until its TTL ends: " + error.getMessage());
    }
  }

  /** Such a claim never expires, so its release must not be given up. */
  private boolean isKeptBySession() {
    return session != null && session.keeper.isRenewing(session);
  }

  Call releaseCall(long timeoutMs) {
    Call call = callOf(name.isEmpty() ? "session.end" : "release", timeoutMs);
    call.wasAcquireSentOnce = wasSentOnce;
    if (outcome != null) {
      call.fields = Map.of("outcome", outcome);
    }
    return call;
  }

  private Call callOf(String op, long timeoutMs) {
    var call = new Call(op, name, token, timeoutMs);
    call.outlivesClose = true;
    return call;
  }
}
