package dev.holdfast;

import dev.holdfast.internal.Limits;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * A lock, a group of locks or a session. It renews itself until it is released or lost, and once
 * lost it stays lost. It belongs to no thread, and is thread-safe.
 */
public abstract class Held implements AutoCloseable {
  private final Claims claims;
  final LossObservers observers;

  Held(List<Claim> all) {
    claims = new Claims(all);
    observers = new LossObservers(claims);
    all.forEach(claim -> claim.addObservers(observers));
  }

  /**
   * Returns a future that completes with the reason of a loss, before the service lets the lock
   * expire. It does not complete after a release. The {@code stop} of a firing completes it too.
   * Callbacks may block.
   *
   * <p>Each call returns a new future. Cancel it to remove its callbacks; other callers are not
   * affected. Keep a reference to a future that you combine with others, as with {@code anyOf}.
   */
  public CompletableFuture<LockLostException> lost() {
    return observers.add();
  }

  /**
   * Returns a future that completes whenever the work under the lock must stop: at a loss, but also
   * at a release, and when its campaign or firing is cancelled. Every call returns the same future.
   *
   * <p>Callbacks may block. A release runs them on its own thread, before it frees the lock.
   */
  public CompletableFuture<Void> ended() {
    return observers.ended.observe();
  }

  /** Completes {@link #ended} although the lock stays held. */
  void signalEnd() {
    observers.ended.signal();
  }

  /** Runs the callbacks of {@link #ended} on this thread, as a release does first. */
  void completeEnded() {
    observers.ended.complete(null);
  }

  /**
   * Interrupts the current thread at a loss, or at once if it is lost already, but only until the
   * returned scope is closed.
   *
   * <pre>{@code
   * try (var lock = client.lock("export").acquire();
   *     var scope = lock.interruptOnLoss()) {
   *   export();
   * }
   * }</pre>
   */
  public InterruptScope interruptOnLoss() {
    return new InterruptScope(lost());
  }

  /**
   * Makes the span of this lock the parent of the spans that the current thread starts, until the
   * returned scope is closed. It does nothing unless the client has an {@link Observer}.
   *
   * <pre>{@code
   * try (var lock = client.lock("export").acquire();
   *     var scope = lock.makeCurrent()) {
   *   export();
   * }
   * }</pre>
   */
  public SpanScope makeCurrent() {
    Report.Hold hold = claims.all.getFirst().hold;
    return hold == null ? SpanScope.NONE : hold.report().makeCurrent();
  }

  List<Claim> claims() {
    return claims.all;
  }

  /** Returns for how long it can be trusted without another renewal, or zero. */
  public Duration remaining() {
    return Duration.ofMillis(claims.msLeft());
  }

  /** Returns whether it can be trusted now. This reads the clock, and sends no request. */
  public boolean isHeld() {
    return !remaining().isZero();
  }

  /** Throws {@link LockLostException} unless {@link #isHeld}. */
  public void assertHeld() {
    if (!isHeld()) {
      claims.throwIfEnded();
    }
  }

  /**
   * Releases it, also on an interrupted thread. A second call sends nothing.
   *
   * @throws LockLostException if it was lost before
   * @throws UnavailableException if no response came; the release goes on in the background
   */
  public void release() {
    end(0);
  }

  void keepFor(Duration time) {
    if (time.isZero()) {
      release();
    } else if (claims.all.get(0).session != null) {
      throw HoldfastException.sessionBound("kept");
    } else {
      end(Checks.millis("keep", time, Limits.TTL_MIN_MS, Limits.TTL_MAX_MS));
    }
  }

  private void end(long keepMs) {
    boolean isReported = claims.all.get(0).hold != null;
    try {
      if (isReported) {
        claims.all.forEach(claim -> claim.hold.isReleasedByHolder = true);
      }
      completeEnded();
      awaitAll(beginRelease(claims.all, keepMs));
    } catch (OutOfMemoryError e) {
      drop(claims.all);
      throw e;
    } finally {
      if (isReported) {
        claims.all.forEach(claim -> claim.hold.reportEnd());
      }
    }
  }

  /**
   * Like {@link #release}, but only logs a release that failed, because the work was protected.
   *
   * @throws LockLostException if it was lost before. It says that the work has returned, because a
   *     {@code try} block that has thrown suppresses it
   */
  @Override
  public void close() {
    try {
      releaseOrWarn();
    } catch (LockLostException e) {
      throw e.afterReturn();
    }
  }

  void releaseOrWarn() {
    try {
      release();
    } catch (LockLostException e) {
      throw e;
    } catch (HoldfastException e) {
      warn("The release of " + this + " is not confirmed: " + e.getMessage());
    }
  }

  /** Returns null unless it was lost. */
  LockLostException loss() {
    return observers.loss();
  }

  void warn(String warning) {
    claims.all.get(0).grant.connection.warn(warning);
  }

  /** Has the next tick release the claims. It needs no memory, which an iterator would. */
  static void drop(List<Claim> claims) {
    for (int i = 0; i < claims.size(); i++) {
      claims.get(i).drop();
    }
  }

  static void throwIfEnded(List<Claim> claims) {
    for (Claim claim : claims) {
      if (claim.msLeft() == 0) {
        throw claim.error();
      }
    }
  }

  static List<Outcome<Void>> beginRelease(List<Claim> claims, long keepMs) {
    List<Outcome<Void>> outcomes = new ArrayList<>(claims.size());
    for (Claim claim : claims) {
      Connection connection = claim.grant.connection;
      var outcome = new Outcome<Void>(connection.settings.giveUpAt());
      connection.loop.post(
          () -> claim.release(keepMs, outcome),
          () -> {
            claim.drop();
            outcome.settle(null, UnavailableException.failedTask());
          });
      outcomes.add(outcome);
    }
    return outcomes;
  }

  /** Throws the first loss, or else the last failure. */
  static void awaitAll(List<Outcome<Void>> outcomes) {
    HoldfastException worst = null;
    for (Outcome<Void> outcome : outcomes) {
      try {
        outcome.await();
      } catch (HoldfastException e) {
        worst = worst instanceof LockLostException ? worst : e;
      }
    }
    if (worst != null) {
      throw worst;
    }
  }
}
