package dev.holdfast;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.Limits;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BiConsumer;

/**
 * A held lock or session: how long it can be trusted, and how it ends.
 *
 * <pre>
 * held ─► released or detached
 *   ├─ deadline, "lost" event, 410 ─► lost
 *   └─ the client closes ─► lost, but held until its release or its expiry
 * </pre>
 *
 * Any thread may call {@link #msLeft}, {@link #error}, {@link #loss}, {@link #drop}, {@link
 * #addObservers}, {@link #reportTo} and {@link #outcome}. The other methods run on the event loop.
 */
final class Claim {
  private record End(String reason, HoldfastException cause) {}

  private static final End RELEASED = new End("released", null);
  private static final End DETACHED = new End("detached", null);

  final Grant grant;

  /** Null unless the lock is bound to a session. */
  final Claim session;

  final Keeper keeper;
  final Renewals renewals;

  long fencingToken;

  /** Whether a campaign or a re-entrant lock holds it. A close renews it until its release. */
  volatile boolean isInBlock;

  /** Null unless the client has an observer. */
  volatile Report.Hold hold;

  private volatile boolean isDropped;
  private final Connection connection;
  final Thread acquirer;

  /** Null unless this is a session. */
  final SessionLocks locks;

  /** Null unless the lock is one of a group. */
  private volatile Claims group;

  private final AtomicReference<End> end = new AtomicReference<>();
  private final Queue<LossObservers> observers = new ConcurrentLinkedQueue<>();
  private final Schedule.Entry expiry;
  private volatile Moment deadline;

  /** Whether a keep-alive has renewed this lock, so that it has its session's deadline. */
  private volatile boolean followsSession;

  /** When the latest renewal that succeeded was sent. */
  private long renewedAt;

  private long ttlMs;
  private boolean needsRelease = true;

  Claim(Keeper keeper, Grant grant, Moment renewUntil, Thread acquirer) {
    this.keeper = keeper;
    this.connection = keeper.connection;
    this.grant = grant;
    this.session = grant.session;
    this.renewals = new Renewals(keeper, this, renewUntil);
    this.expiry = keeper.expiries.entry(() -> lose("expired"));
    this.acquirer = acquirer;
    this.locks = grant.name.isEmpty() ? new SessionLocks(connection) : null;
  }

  Claim begin(Moment sentAt, Message response) {
    fencingToken = response.number("fencingToken");
    deadline = sentAt.deadline(response, renewals.pendingTtlMs);
    // If one of these steps fails, nobody gets the claim, and the recovery stops its renewals.
    connection.loop.guard(
        () -> {
          keeper.add(this);
          if (session != null) {
            session.locks.add(this);
          }
          prolong(sentAt, response);
        },
        this::stopRenewing);
    return this;
  }

  Moment deadline() {
    return followsSession ? session.deadline : deadline;
  }

  /** Reads the clock, because after a pause of the process a caller may run before the loop. */
  long msLeft() {
    long ownMs = deadline().msLeft();
    long leftMs = session == null ? ownMs : Math.min(ownMs, session.msLeft());
    if (leftMs <= 0 && end.get() == null) {
      String reason = ownMs <= 0 ? "expired" : "session_ended";
      if (endWith(endFor(reason))) {
        connection.loop.post(() -> lose(reason));
      }
    }
    return end.get() == null ? leftMs : 0;
  }

  /** Returns why the claim is not held, or null. */
  LockLostException error() {
    if (msLeft() > 0) {
      return null;
    }
    return new LockLostException(grant.name, end.get().reason(), end.get().cause());
  }

  /** Like {@link #error}, but null if the holder ended the claim itself. */
  LockLostException loss() {
    return msLeft() == 0 && isLost() ? error() : null;
  }

  /** From now on, the claim reports its deadline and its end to the group. */
  void join(Claims claims) {
    group = claims;
    if (end.get() != null) {
      claims.ended(this, isLost());
    } else if (!followsSession) {
      claims.setDeadline(this, deadline);
    }
  }

  void reportTo(Report.Hold given) {
    hold = given;
    if (end.get() != null) {
      given.ended();
    }
  }

  /** Says how the claim has ended. A release whose task has not run yet counts as done. */
  String outcome() {
    String reason = end.get() == null ? RELEASED.reason() : end.get().reason();
    // A lock that ends with its session shares its fate, so it is no loss if the program has ended
    // the session.
    boolean hasFollowed =
        reason.equals("session_ended") && session != null && session.end.get() != null;
    return hasFollowed ? session.outcome() : reason;
  }

  void addObservers(LossObservers more) {
    observers.add(more);
  }

  /** Returns whether a block holds this lock, or one in this session. */
  boolean hasBlock() {
    return isInBlock || (locks != null && locks.hasBlock());
  }

  /** Returns whether only its holder can end it. A session with locks ends with the last one. */
  boolean isLeftOver() {
    return needsRelease && !isInBlock && (locks == null || locks.isEmpty());
  }

  /** Each signal wakes a thread, which for a large session would hold up the loop for seconds. */
  static void signalLosses(List<Claim> claims, String reason) {
    claims.forEach(claim -> claim.endWith(claim.endFor(reason)));
    if (!claims.isEmpty()) {
      Daemons.runDespiteFullHeap(() -> claims.forEach(Claim::signalObservers));
    }
  }

  private void signalLoss(String reason) {
    endWith(endFor(reason));
    signalObservers();
  }

  private void signalObservers() {
    if (isLost()) {
      observers.forEach(LossObservers::signal);
    }
  }

  void lose(String reason) {
    signalLoss(reason);
    stopRenewing();
  }

  /** Returns whether the claim was lost only to a close, which has not released it yet. */
  private boolean isInGrace() {
    return needsRelease && msLeft() == 0 && end.get().reason().equals("closed");
  }

  /** Unless {@code keepMs} is 0, a claim that is still held gets a last renewal instead. */
  void release(long keepMs, Outcome<Void> outcome) {
    boolean wasHeld = msLeft() > 0 && endWith(RELEASED);
    if (keepMs > 0 && isInGrace()) {
      keepInGrace(keepMs, outcome);
      return;
    }
    // After a close the JVM may exit next, so that release is awaited too.
    if (!needsRelease || !(wasHeld || end.get().reason().equals("closed"))) {
      discard();
      outcome.settle(null, loss());
      return;
    }
    boolean isKept = wasHeld && keepMs > 0;
    BiConsumer<Boolean, HoldfastException> done =
        (wasGone, error) -> {
          // Past the deadline, the TTL may have ended the claim after the work was done.
          if (wasHeld && wasGone && (isKept || deadline().msLeft() > 0)) {
            String reason = locks == null ? "not_held" : "session_ended";
            end.set(endFor(reason));
            signalLoss(reason);
          }
          LockLostException loss = loss();
          outcome.settle(null, loss == null ? error : loss);
        };
    if (isKept) {
      grant.keep(keepMs, done);
    } else {
      grant.release(done);
    }
    skipRelease();
    stopRenewing();
  }

  /** The claim stays with the keeper until the response, so that the close waits for it. */
  private void keepInGrace(long keepMs, Outcome<Void> outcome) {
    skipRelease();
    grant.keep(
        keepMs,
        (wasGone, error) -> {
          if (error == null) {
            // The keep proves that the claim held until now.
            end.set(RELEASED);
          }
          stopRenewing();
          outcome.settle(null, wasGone ? loss() : error);
        });
  }

  /**
   * Releases a firing's lock as succeeded. The claim stays with the keeper until the response, so
   * that a close waits for it.
   */
  void recordSuccess(long timeoutMs, Outcome<Void> outcome) {
    if (msLeft() == 0 || !endWith(RELEASED)) {
      outcome.settle(null, error());
      return;
    }
    skipRelease();
    grant.recordSuccess(
        timeoutMs,
        error -> {
          stopRenewing();
          outcome.settle(null, error);
        });
  }

  /** Releases in the background. The service may keep a claim for longer than it was trusted. */
  void discard() {
    if (needsRelease) {
      grant.abandon(Limits.RELEASE_RETRY_MS);
      skipRelease();
    }
    stopRenewing();
  }

  /** A session without locks is left alone, because another process may use it. */
  void endWithLastLock() {
    if (locks != null && !locks.isEmpty()) {
      locks.afterLastLock =
          () -> {
            if (deadline.msLeft() > 0) {
              discard();
            }
          };
    }
  }

  /** Renews it for the last time, unless a block still needs it. */
  void leaveToExpire() {
    if (session == null && needsRelease && !hasBlock()) {
      renewals.renewLast();
    }
  }

  boolean needsRelease() {
    return needsRelease;
  }

  /** A request that ends the claim is on its way, so it needs no other. */
  void skipRelease() {
    needsRelease = false;
    if (locks != null) {
      locks.releasedTogether();
    }
  }

  void detach(Outcome<Handle> outcome) {
    if (outcome.isSettled()) {
      return;
    } else if (msLeft() == 0 || !endWith(DETACHED)) {
      outcome.settle(null, error());
      return;
    }
    needsRelease = false;
    stopRenewing();
    long pendingTtlMs = renewals.pendingTtlMs;
    outcome.settle(
        new Handle(
            grant.name, grant.token, fencingToken, Math.min(ttlMs, pendingTtlMs), pendingTtlMs),
        null);
  }

  /** The service reports a loss only to the socket that last acquired or renewed a claim. */
  void relinked() {
    renewals.scheduleAt(Moment.now());
  }

  /** Takes up whatever a task that failed halfway has left undone. */
  void recovered() {
    renewals.recovered();
    if (!followsSession) {
      expireAt(deadline);
    }
    if (isDropped || RELEASED.equals(end.get()) || DETACHED.equals(end.get())) {
      drop();
    }
  }

  void expire() {
    if (deadline().msLeft() <= 0) {
      lose("expired");
    }
  }

  /**
   * Has the next tick release a claim whose holder is gone. Unlike a release, it needs no memory.
   */
  void drop() {
    isDropped = true;
    keeper.hasDropped = true;
  }

  void discardIfDropped() {
    if (isDropped) {
      endWith(RELEASED);
      discard();
    }
  }

  /** Limits the deadline, because the service may set this TTL at any moment from now on. */
  void expectTtl(long expectedMs) {
    deadline = deadline.orEarlier(Moment.now().deadline(expectedMs));
    expireAt(deadline);
  }

  /** Gives a lock its session's deadline, unless its own has passed. */
  void followSession() {
    if (deadline.msLeft() > 0) {
      followsSession = true;
      expireAt(null);
    }
  }

  void prolong(Moment sentAt, Message response) {
    if (deadline.msLeft() <= 0) {
      // A response after the deadline does not revive the claim.
      lose("expired");
      return;
    }
    ttlMs = response.number("ttlMs");
    Moment promised = sentAt.deadline(response, renewals.trustedTtlMs());
    // An automatic renewal may have overtaken this one.
    if (sentAt.monotonicMs() >= renewedAt || promised.msAfter(deadline) > 0) {
      deadline = promised;
    }
    renewedAt = Math.max(renewedAt, sentAt.monotonicMs());
    expireAt(deadline);
    renewals.scheduleAfter(response);
    if (locks != null) {
      locks.renewed(sentAt, response);
    }
  }

  /**
   * A lock that has missed its session's last keep-alive must get the next one with two thirds of
   * the TTL left.
   */
  void hurryKeepAlive() {
    if (session.deadline.msAfter(deadline) > 0) {
      session.renewals.advanceTo(deadline.plus(-2 * session.ttlMs / 3));
    }
  }

  void stopRenewing() {
    expireAt(null);
    renewals.stop();
    if (session != null) {
      session.locks.remove(this);
    } else if (locks != null) {
      locks.loseAll();
    }
    // This comes last, so that a recovery finds the claim if a step above fails.
    keeper.remove(this);
  }

  /** With null, the claim has no deadline of its own any more. */
  private void expireAt(Moment moment) {
    if (moment == null) {
      expiry.cancel();
    } else {
      expiry.set(moment);
    }
    if (group != null) {
      group.setDeadline(this, moment);
    }
  }

  /** Returns false if the claim had ended before. */
  private boolean endWith(End first) {
    boolean isFirst = end.compareAndSet(null, first);
    if (group != null) {
      group.ended(this, isLost());
    }
    if (isFirst && !isLost()) {
      observers.forEach(one -> one.ended.signal());
    }
    if (isFirst && hold != null) {
      hold.ended();
    }
    return isFirst;
  }

  /** The claim must have ended. */
  private boolean isLost() {
    String reason = end.get().reason();
    return !reason.equals(RELEASED.reason()) && !reason.equals(DETACHED.reason());
  }

  private End endFor(String reason) {
    return deadline().msLeft() > 0 ? new End(reason, null) : new End("expired", renewals.trouble());
  }
}
