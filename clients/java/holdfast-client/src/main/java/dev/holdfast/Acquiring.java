package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.util.Map;
import java.util.UUID;
import java.util.function.Consumer;

/**
 * One acquire, or the opening of a session. It runs on the event loop, so the claim is known before
 * the next event about it is read.
 *
 * <pre>
 * held back by {@link LongQueues}, if at all
 *   ▲ ▼
 *   │ sent ─ granted ─► the caller gets the lock
 *   │ ├─ granted, but its time is over ─► released, and sent again
 *   └─┴─ rejected, and time is left to wait
 *        rejected, interrupted, no response ─► an exception, and whatever may be held is released
 * </pre>
 */
final class Acquiring<T> {
  /** Makes the caller's result of a grant. */
  interface Factory<T> {
    T create(Grant grant, Moment sentAt, Message response);
  }

  /** The order in which the client's acquires were made. */
  final long sequence;

  private final Keeper keeper;
  private final Connection connection;
  private final Call call;
  private final Claim session;
  private final Factory<T> factory;
  private final Consumer<T> discard;
  private final Outcome<T> outcome;
  private volatile T created;
  private boolean isDelivered;

  /** Ends a pause, or the wait in a local queue. */
  private EventLoop.Timer timer;

  /**
   * An empty name opens a session. {@code session} is null unless the lock is bound to one. {@code
   * discard} releases a result whose caller has left.
   */
  Acquiring(
      Keeper keeper,
      String name,
      Map<String, Object> fields,
      long waitMs,
      Claim session,
      Factory<T> factory,
      Consumer<T> discard) {
    this.keeper = keeper;
    this.connection = keeper.connection;
    this.sequence = keeper.acquires.incrementAndGet();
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
    call.accepted = this::queued;
    outcome = new Outcome<>(call.giveUpAt);
  }

  String name() {
    return call.name;
  }

  /** Runs on the caller's thread. */
  T await() {
    return connection.await(call, outcome, () -> start(0));
  }

  /** Starts one of a group's acquires, whose caller then asks for the {@link #result}. */
  void startInBatch(boolean isAlone) {
    call.isPipelined = !isAlone;
    connection.guard(call, () -> start(0));
  }

  /** Runs on the caller's thread. */
  T result() {
    return outcome.awaitInterruptibly(this::cancel);
  }

  /**
   * Returns what was granted so far, or null, and has a later grant discarded. It runs on the
   * caller's thread, and needs no memory.
   */
  T leave() {
    outcome.settle(null, null);
    return created;
  }

  /** Any thread may call it. */
  void cancel(HoldfastException reason) {
    outcome.settle(null, reason);
    connection.loop.post(() -> connection.fail(call, reason));
  }

  /** Keeps the call open without sending it. */
  private void hold() {
    call.isHeldBack = true;
    if (session != null) {
      session.locks.heldBack.add(call);
    }
    connection.submit(call);
  }

  /** Keeps the call unsent, and fails with this error when the wait is over. */
  void holdUntilItsEnd(HoldfastException error) {
    holdFor(call.waitUntil - now(), () -> connection.fail(call, error));
  }

  void send() {
    stopHolding();
    connection.guard(call, () -> connection.submit(call));
  }

  private void start(long pauseMs) {
    if (!beginAttempt()) {
      return;
    }
    if (pauseMs > 0) {
      holdFor(pauseMs, this::enqueue);
    } else {
      enqueue();
    }
  }

  /** Returns false if the acquire has ended instead. */
  private boolean beginAttempt() {
    if (connection.isClosedFor(call) || hasSessionEnded()) {
      outcome.settle(
          null,
          connection.isClosedFor(call)
              ? HoldfastException.closed()
              : HoldfastException.sessionEnded());
    }
    if (outcome.isSettled()) {
      return false;
    }
    call.token = UUID.randomUUID().toString();
    call.sends = 0;
    return true;
  }

  private void enqueue() {
    if (call.waitUntil == 0 || keeper.longQueues.admits(this)) {
      send();
    }
  }

  private void holdFor(long ms, Runnable next) {
    timer = connection.loop.after(ms, () -> connection.guard(call, next));
    hold();
  }

  private void stopHolding() {
    connection.loop.cancel(timer);
    if (call.isHeldBack && session != null) {
      session.locks.heldBack.remove(call);
    }
    call.isHeldBack = false;
  }

  private void queued() {
    keeper.longQueues.remove(this, true);
  }

  private boolean hasSessionEnded() {
    return session != null && session.msLeft() == 0;
  }

  private void done(Message response, HoldfastException error) {
    stopHolding();
    if (response.code().equals("queue_full") && now() < call.waitUntil) {
      waitLocally(response, error);
      return;
    }
    keeper.longQueues.remove(this, error == null);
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

  private void waitLocally(Message response, HoldfastException error) {
    if (call.isUnaccountedFor(response)) {
      abandon();
    }
    if (beginAttempt()) {
      keeper.longQueues.rejected(this, error);
    } else {
      keeper.longQueues.remove(this, false);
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
    // The service ends a long wait that was not continued in time. A quota may get room.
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
