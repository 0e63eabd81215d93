package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicReference;

/**
 * A held lock or session: how long it can be trusted, and when it is renewed.
 *
 * <pre>
 * held ─► released or detached
 *   ├─ deadline, "lost" event, 410 ─► lost
 *   └─ the client closes ─► lost, but still renewed while its holder stops
 * </pre>
 *
 * Any thread may call {@link #msLeft}, {@link #error}, {@link #loss} and {@link #addObservers}. The
 * other methods run on the event loop.
 */
final class Claim {
  private record End(String reason, HoldfastException cause) {}

  private static final End RELEASED = new End("released", null);
  private static final End DETACHED = new End("detached", null);

  final Grant grant;

  /** Null unless the lock is bound to a session. */
  final Claim session;

  /** The shortest TTL that a late copy of a renewal may still set. */
  final long pendingTtlMs;

  long fencingToken;

  /** Whether the holder has ever asked if it still holds the claim. */
  volatile boolean isObserved;

  /** Whether the holder is gone. Setting this needs no memory, unlike a release. */
  volatile boolean isDropped;

  private final Keeper keeper;
  private final Connection connection;
  private final Thread acquirer;

  /** Null unless this is a session. */
  private final SessionLocks locks;

  private final AtomicReference<End> end = new AtomicReference<>();
  private final Queue<LossObservers> observers = new ConcurrentLinkedQueue<>();
  private volatile Moment deadline;
  private volatile Call renewal;
  private volatile HoldfastException renewalFailure;
  private long renewAt;
  private long ttlMs;
  private boolean needsRelease = true;

  Claim(Keeper keeper, Grant grant, long pendingTtlMs, Thread acquirer) {
    this.keeper = keeper;
    this.connection = keeper.connection;
    this.grant = grant;
    this.session = grant.session;
    this.pendingTtlMs = pendingTtlMs;
    this.acquirer = acquirer;
    this.locks = grant.name.isEmpty() ? new SessionLocks(connection) : null;
  }

  Claim begin(Moment sentAt, Message response) {
    fencingToken = response.number("fencingToken");
    prolong(sentAt, response);
    keeper.add(this);
    if (session != null) {
      session.locks.add(this);
    }
    return this;
  }

  /** Reads the clock, because after a pause of the process a caller may run before the loop. */
  long msLeft() {
    long ownMs = deadline.msLeft();
    long leftMs = session == null ? ownMs : Math.min(ownMs, session.msLeft());
    if (leftMs <= 0 && end.get() == null) {
      String reason = ownMs <= 0 ? "expired" : "session_ended";
      if (end.compareAndSet(null, endFor(reason))) {
        connection.loop.post(() -> lose(reason));
      }
    }
    return end.get() == null ? leftMs : 0;
  }

  /** Returns why the claim is not held, or null. */
  LockLostException error() {
    return msLeft() > 0
        ? null
        : new LockLostException(grant.name, end.get().reason(), end.get().cause());
  }

  /** Like {@link #error}, but null if the holder ended the claim itself. */
  LockLostException loss() {
    return msLeft() > 0 || RELEASED.equals(end.get()) || DETACHED.equals(end.get())
        ? null
        : error();
  }

  void addObservers(LossObservers more) {
    observers.add(more);
  }

  /** A try block can't be detected, so another thread is taken to be in one while it lives. */
  boolean isInUse(Thread closer) {
    return isObserved || (!acquirer.equals(closer) && acquirer.isAlive());
  }

  void signalLoss(String reason) {
    end.compareAndSet(null, endFor(reason));
    observers.forEach(LossObservers::signal);
  }

  void lose(String reason) {
    signalLoss(reason);
    stopRenewing();
  }

  /** Another object has adopted the token, and the holder of this one must not release it. */
  void supersede() {
    needsRelease = false;
    lose("not_held");
  }

  void release(Outcome<Void> outcome) {
    boolean wasHeld = msLeft() > 0 && end.compareAndSet(null, RELEASED);
    // After a close the JVM may exit next, so that release is awaited too.
    if (!needsRelease || !(wasHeld || end.get().reason().equals("closed"))) {
      discard();
      outcome.settle(null, loss());
      return;
    }
    grant.release(
        (wasGone, error) -> {
          // Past the deadline, the TTL may have ended the claim after the work was done.
          if (wasHeld && wasGone && deadline.msLeft() > 0) {
            String reason = locks == null ? "not_held" : "session_ended";
            end.set(endFor(reason));
            signalLoss(reason);
          }
          LockLostException loss = loss();
          outcome.settle(null, loss == null ? error : loss);
        });
    needsRelease = false;
    stopRenewing();
  }

  /** Releases in the background. The service may keep a claim for longer than it was trusted. */
  void discard() {
    if (needsRelease) {
      grant.abandon(Limits.RELEASE_RETRY_MS);
      needsRelease = false;
    }
    stopRenewing();
  }

  void detach(Outcome<Handle> outcome) {
    if (outcome.isSettled()) {
      return;
    } else if (msLeft() == 0 || !end.compareAndSet(null, DETACHED)) {
      outcome.settle(null, error());
      return;
    }
    needsRelease = false;
    stopRenewing();
    outcome.settle(
        new Handle(
            grant.name, grant.token, fencingToken, Math.min(ttlMs, pendingTtlMs), pendingTtlMs),
        null);
  }

  /** The service reports a loss only to the socket that last acquired or renewed a claim. */
  void relinked() {
    renewAt = 0;
    if (locks != null) {
      locks.relinked();
    }
  }

  /** Takes up whatever a task that failed halfway has left undone. */
  void recovered() {
    renewAt = 0;
    if (renewal != null && !connection.isOpen(renewal)) {
      renewal = null;
    }
    isDropped |= RELEASED.equals(end.get()) || DETACHED.equals(end.get());
  }

  void expire() {
    if (deadline.msLeft() <= 0) {
      lose("expired");
    }
  }

  /** Returns the time until the deadline. */
  long tick() {
    long leftMs = deadline.msLeft();
    if (isDropped) {
      end.compareAndSet(null, RELEASED);
      discard();
    } else if (leftMs <= 0) {
      lose("expired");
    } else if (session == null && renewal == null && now() >= renewAt) {
      Call call = grant.renewal(leftMs);
      call.handler = (response, error) -> renewed(call.sentAt, response, error);
      renewal = call;
      connection.submit(call);
    }
    observers.forEach(LossObservers::tick);
    return leftMs;
  }

  void prolong(Moment sentAt, Message response) {
    if (deadline != null && deadline.msLeft() <= 0) {
      // A response after the deadline does not revive the claim.
      lose("expired");
      return;
    }
    ttlMs = response.number("ttlMs");
    deadline = sentAt.deadline(response, pendingTtlMs);
    long intervalMs = Math.min(response.number("expiresInMs"), pendingTtlMs) / 3;
    long jitterMs =
        (long) (intervalMs * ThreadLocalRandom.current().nextDouble(Limits.RENEWAL_JITTER));
    renewAt = deadline.monotonicMs() - 2 * intervalMs - jitterMs;
  }

  void stopRenewing() {
    keeper.remove(this);
    if (renewal != null) {
      connection.forget(renewal);
      renewal = null;
    }
    if (session != null) {
      session.locks.remove(this);
    } else if (locks != null) {
      locks.loseAll();
    }
  }

  private void renewed(Moment sentAt, Message response, HoldfastException error) {
    renewalFailure = error;
    renewal = null;
    if (error == null) {
      prolong(sentAt, response);
      if (locks != null) {
        locks.renewed(sentAt, response);
      }
    } else if (response.isGone()) {
      lose(response.code());
    } else {
      // The claim may still hold, so the renewal is retried until the deadline.
      Log.write(Level.DEBUG, "A renewal failed: " + error.getMessage());
      renewAt = now() + Math.max(Limits.RETRY_MIN_MS, deadline.msLeft() / 3);
    }
  }

  private End endFor(String reason) {
    if (deadline.msLeft() > 0) {
      return new End(reason, null);
    }
    Call overdue = renewal;
    HoldfastException cause = renewalFailure;
    return new End(
        "expired", cause == null && overdue != null ? connection.timeoutOf(overdue) : cause);
  }
}
