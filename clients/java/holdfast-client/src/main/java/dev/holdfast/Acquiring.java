package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Limits;
import java.util.Map;
import java.util.UUID;
import java.util.function.Consumer;

/**
 * One acquire, or the opening of a session. It runs on the event loop, so the claim is known before
 * the next event about it is read.
 *
 * <pre>
 * sent ─ granted ─► the caller gets the lock
 *   ▲ ├─ granted, but its time is over ─► released, and sent again
 *   └─┴─ rejected, and time is left to wait
 *        rejected, interrupted, no response ─► an exception, and whatever may be held is released
 * </pre>
 */
final class Acquiring<T> {
  /** Makes the caller's result of a grant. */
  interface Factory<T> {
    T create(Grant grant, Moment sentAt, Message response);
  }

  private final Connection connection;
  private final Call call;
  private final Claim session;
  private final Factory<T> factory;
  private final Consumer<T> discard;
  private final Outcome<T> outcome;
  private T created;
  private boolean isDelivered;

  /**
   * An empty name opens a session. {@code session} is null unless the lock is bound to one. {@code
   * discard} releases a result whose caller has left.
   */
  Acquiring(
      Connection connection,
      String name,
      Map<String, Object> fields,
      long waitMs,
      Claim session,
      Factory<T> factory,
      Consumer<T> discard) {
    this.connection = connection;
    this.session = session;
    this.factory = factory;
    this.discard = discard;
    call =
        new Call(
            name.isEmpty() ? "session.open" : "acquire",
            name,
            "",
            waitMs + connection.settings.timeoutMs());
    call.fields = fields;
    call.waitUntil = waitMs > 0 ? now() + waitMs : 0;
    call.handler = this::done;
    outcome = new Outcome<>(call.giveUpAt);
  }

  T await() {
    return connection.await(call, outcome, () -> start(0));
  }

  private void start(long pauseMs) {
    if (hasSessionEnded() && !connection.isClosed()) {
      outcome.settle(
          null, new HoldfastException("session_ended", "The session has ended", false, null));
      return;
    }
    call.token = UUID.randomUUID().toString();
    call.sends = 0;
    connection.submit(call, pauseMs);
  }

  private boolean hasSessionEnded() {
    return session != null && session.msLeft() == 0;
  }

  private void done(Message response, HoldfastException error) {
    if (created != null) {
      // The task that was handing over the grant has failed.
      outcome.settle(null, error);
      discardUnlessDelivered();
    } else if (error == null) {
      granted(response);
    } else if (response.code().equals("not_held") && now() < call.giveUpAt) {
      // An earlier copy was granted, and that claim ended before the client heard of it.
      start(Limits.BACKOFF_MIN_MS);
    } else {
      rejected(response, error);
    }
  }

  private void granted(Message response) {
    if (!hasSessionEnded()
        && call.sentAt.deadline(response, Limits.FOREVER_MS).msLeft() >= Limits.USABLE_MIN_MS) {
      boolean wasSentOnce =
          call.sends == 1 && response.status() == 201 && session == null && !call.name.isEmpty();
      created =
          factory.create(new Grant(connection, call, session, wasSentOnce), call.sentAt, response);
      isDelivered = outcome.settle(created, null);
      discardUnlessDelivered();
      return;
    }
    // This process or the response was delayed, and another client may hold the lock by now.
    abandon();
    if (now() < call.giveUpAt) {
      start(0);
    } else {
      outcome.settle(
          null,
          new UnavailableException(
              "The lock was granted, but its TTL had passed when the response came", null));
    }
  }

  private void discardUnlessDelivered() {
    if (!isDelivered) {
      discard.accept(created);
    }
  }

  private void rejected(Message response, HoldfastException error) {
    if (call.isUnaccountedFor(response)) {
      abandon();
    }
    // The service ends a long wait that was not continued in time. A full queue may shrink.
    boolean isHeld = response.code().equals("lock_held") || response.code().equals("wait_timeout");
    long pauseMs =
        isHeld
            ? Limits.BACKOFF_MIN_MS
            : Math.min(response.number("retryAfterMs"), Limits.BACKOFF_MAX_MS);
    if (pauseMs > 0 && now() + pauseMs < call.waitUntil) {
      start(pauseMs);
    } else {
      outcome.settle(
          null, isHeld ? new LockHeldException(call.name, response, call.waitUntil > 0) : error);
    }
  }

  /** Releases whatever the token may hold, or may get from a copy that is still on its way. */
  private void abandon() {
    long retryMs = session == null ? (Long) call.fields.get("ttlMs") : Limits.RELEASE_RETRY_MS;
    new Grant(connection, call, session, false).abandon(retryMs);
  }
}
