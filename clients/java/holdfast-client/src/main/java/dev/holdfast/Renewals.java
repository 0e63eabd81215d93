package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ThreadLocalRandom;

/**
 * The renewals of a lock or session: the automatic ones, and the changes that its holder asks for.
 * It runs on the event loop.
 *
 * <p>Changes take turns, but the automatic renewals don't wait for them, because they may fail or
 * take long. The TTL of the open change limits all deadlines, and its success drops an open
 * automatic renewal. So no response shows a TTL that no longer applies.
 */
final class Renewals {
  /** A renewal that the holder has asked for. */
  record Change(Map<String, Object> fields, long giveUpAt, Outcome<Void> outcome) {}

  private static final Message NO_RESPONSE = new Message(Map.of());

  /** The shortest TTL that a late copy of a renewal may still set. */
  long pendingTtlMs = Limits.FOREVER_MS;

  private final Claim claim;
  private final Connection connection;
  private final Schedule.Entry next;

  /** The end of the automatic renewals. */
  private final Moment until;

  /** The first one is open. */
  private final Queue<Change> changes = new ArrayDeque<>(0);

  private volatile Call automatic;
  private volatile Call change;
  private volatile HoldfastException failure;
  private boolean isStopped;

  /** Whether a close has left the claim to expire. */
  private boolean hasSentLast;

  Renewals(Keeper keeper, Claim claim, Moment until) {
    this.connection = keeper.connection;
    this.claim = claim;
    this.until = until;
    next = keeper.renewals.entry(this::renew);
  }

  /** Returns the longest TTL that a response can be trusted for. */
  long trustedTtlMs() {
    return change != null && change.fields.get("ttlMs") instanceof Long ttlMs
        ? Math.min(pendingTtlMs, ttlMs)
        : pendingTtlMs;
  }

  /** Without a maxHold, the renewals end a century after the grant. Any thread may call it. */
  boolean hasMaxHold() {
    return until.msLeft() < Limits.FOREVER_MS / 2;
  }

  /** Schedules the next renewal for a third of the time that the response promises. */
  void scheduleAfter(Message response) {
    long intervalMs = Math.min(response.number("expiresInMs"), trustedTtlMs()) / 3;
    long jitterMs =
        (long) (intervalMs * ThreadLocalRandom.current().nextDouble(Limits.RENEWAL_JITTER));
    scheduleAt(claim.deadline().plus(-2 * intervalMs - jitterMs));
  }

  void scheduleAt(Moment moment) {
    if (claim.session == null && !isStopped) {
      next.set(moment);
    }
  }

  void advanceTo(Moment moment) {
    if (!isStopped) {
      next.advanceTo(moment);
    }
  }

  void add(Change wanted) {
    if (isStopped || claim.msLeft() == 0) {
      wanted.outcome().settle(null, claim.error());
      return;
    }
    changes.add(wanted);
    if (changes.size() == 1) {
      sendChange();
    }
  }

  /** Leaves the claim to expire with a full TTL, unless its longest hold is over. */
  void renewLast() {
    renew();
    hasSentLast = true;
  }

  void stop() {
    isStopped = true;
    next.cancel();
    forgetAutomatic();
    forgetChange(NO_RESPONSE);
    while (!changes.isEmpty()) {
      changes.remove().outcome().settle(null, claim.error());
    }
  }

  /** Starts afresh after a task has failed halfway. */
  void recovered() {
    forgetAutomatic();
    forgetChange(NO_RESPONSE);
    while (!changes.isEmpty()) {
      changes.remove().outcome().settle(null, UnavailableException.failedTask());
    }
    scheduleAt(Moment.now());
  }

  /** Returns why the claim was not renewed, or null. Any thread may call it. */
  HoldfastException trouble() {
    Call open = automatic;
    Call overdue = open == null ? change : open;
    HoldfastException last = failure;
    return last == null && overdue != null ? connection.timeoutOf(overdue) : last;
  }

  /** Does nothing while an automatic renewal is open, whose end schedules the next. */
  private void renew() {
    Call call = claim.grant.renewal(0);
    if (makeAutomatic(call)) {
      connection.submit(call);
    }
  }

  /**
   * Makes the call the automatic renewal, unless the claim has one or needs none. The call is new,
   * or its older copy has succeeded.
   */
  private boolean makeAutomatic(Call call) {
    long leftMs = claim.deadline().msLeft();
    if (isStopped || hasSentLast || automatic != null || until.msLeft() <= 0 || leftMs <= 0) {
      return false;
    }
    call.fields = Map.of();
    call.giveUpAt = EventLoop.now() + leftMs;
    call.handler = (response, error) -> renewed(call, response, error);
    call.staysOpen = this::makeAutomatic;
    automatic = call;
    return true;
  }

  private void renewed(Call call, Message response, HoldfastException error) {
    forgetAutomatic();
    apply(call, response, error);
    if (error != null) {
      // The claim may still hold, so the renewal is retried until the deadline.
      scheduleAt(Moment.now().plus(Math.max(Limits.RETRY_MIN_MS, claim.deadline().msLeft() / 3)));
    }
  }

  /** Sends the oldest change, if there is one. */
  private void sendChange() {
    while (!changes.isEmpty()) {
      HoldfastException error;
      if (EventLoop.now() >= changes.element().giveUpAt()) {
        error = new UnavailableException("Earlier renewals of the lock used up the time", failure);
      } else if (!canLastFor(changes.element())) {
        error = HoldfastException.ttlPending(claim.grant.name, pendingTtlMs);
      } else {
        break;
      }
      changes.remove().outcome().settle(null, error);
    }
    Change first = changes.peek();
    if (first == null) {
      return;
    }
    if (first.fields().get("ttlMs") instanceof Long ttlMs) {
      claim.expectTtl(ttlMs);
      next.advanceTo(Moment.now().plus(ttlMs / 3));
    }
    long timeoutMs = Math.min(first.giveUpAt() - EventLoop.now(), claim.deadline().msLeft());
    Call call = claim.grant.renewal(timeoutMs);
    call.fields = first.fields();
    call.handler = (response, error) -> changed(call, response, error);
    call.staysOpen = this::makeAutomatic;
    change = call;
    connection.submit(call);
  }

  /** The claim is trusted only for the pending TTL, which is enough while it renews itself. */
  private boolean canLastFor(Change wanted) {
    return !(wanted.fields().get("ttlMs") instanceof Long ttlMs)
        || ttlMs <= Math.max(pendingTtlMs, until.msLeft());
  }

  private void changed(Call call, Message response, HoldfastException error) {
    forgetChange(response);
    apply(call, response, error);
    if (!changes.isEmpty()) {
      changes.remove().outcome().settle(null, claim.msLeft() > 0 ? error : claim.error());
    }
    sendChange();
  }

  private void apply(Call call, Message response, HoldfastException error) {
    // The last retry may time out just before the deadline. An earlier failure says more.
    boolean hasTimedOut = error != null && EventLoop.now() >= call.giveUpAt;
    if (failure == null || !hasTimedOut) {
      failure = error;
    }
    if (error == null) {
      forgetAutomatic();
      claim.prolong(call.sentAt, response);
    } else if (response.isGone()) {
      claim.lose(response.code());
    } else {
      Log.write(Level.DEBUG, "A renewal failed: " + error.getMessage());
    }
  }

  private void forgetAutomatic() {
    if (automatic != null) {
      connection.forget(automatic);
      automatic = null;
    }
  }

  /** Ends the open change. If a copy of it may still arrive, its TTL limits later deadlines. */
  private void forgetChange(Message response) {
    if (change == null) {
      return;
    }
    if (change.fields.get("ttlMs") instanceof Long ttlMs && change.isUnaccountedFor(response)) {
      pendingTtlMs = Math.min(pendingTtlMs, ttlMs);
    }
    connection.forget(change);
    change = null;
  }
}
