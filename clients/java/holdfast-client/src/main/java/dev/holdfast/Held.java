package dev.holdfast;

import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * A lock, a group of locks or a session. It renews itself until it is released or lost, and once
 * lost it stays lost. It belongs to no thread, and is thread-safe.
 */
public abstract class Held implements AutoCloseable {
  private final List<Claim> claims;
  private volatile LossFuture latest;

  Held(List<Claim> claims) {
    this.claims = claims;
  }

  /**
   * Returns a future that completes with the reason of a loss, before the service lets the lock
   * expire. It does not complete after a release. Callbacks may block.
   */
  public CompletableFuture<LockLostException> lost() {
    LossFuture future = latest;
    // The dependents of one future run in sequence, where a slow one would delay the others.
    if (future == null || future.isDone() || future.getNumberOfDependents() > 0) {
      future = new LossFuture(claims);
      for (Claim claim : claims) {
        claim.isObserved = true;
        claim.signal(future);
      }
      future.completeIfLost();
      latest = future;
    }
    return future;
  }

  /** Returns for how long it can be trusted without another renewal, or zero. */
  public Duration remaining() {
    long leastMs = Limits.FOREVER_MS;
    for (Claim claim : claims) {
      claim.isObserved = true;
      leastMs = Math.min(leastMs, claim.msLeft());
    }
    return Duration.ofMillis(leastMs);
  }

  /** Returns whether it can be trusted now. This reads the clock, and sends no request. */
  public boolean isHeld() {
    return !remaining().isZero();
  }

  /** Throws {@link LockLostException} unless {@link #isHeld}. */
  public void assertHeld() {
    if (!isHeld()) {
      throwIfEnded(claims);
    }
  }

  /**
   * Releases it, also on an interrupted thread. A second call sends nothing.
   *
   * @throws LockLostException if it was lost before
   * @throws UnavailableException if no response came; the release goes on in the background
   */
  public void release() {
    awaitAll(beginRelease(claims));
  }

  /**
   * Like {@link #release}, but only logs a release that failed, because the work was protected.
   *
   * @throws LockLostException if it was lost before
   */
  @Override
  public void close() {
    try {
      release();
    } catch (LockLostException e) {
      throw e;
    } catch (HoldfastException e) {
      String warning = "The release of " + this + " is not confirmed: " + e.getMessage();
      claims.get(0).grant.connection.loop.post(() -> Log.write(Level.WARNING, warning));
    }
  }

  static void throwIfEnded(List<Claim> claims) {
    for (Claim claim : claims) {
      if (claim.msLeft() == 0) {
        throw claim.error();
      }
    }
  }

  static List<Outcome<Void>> beginRelease(List<Claim> claims) {
    List<Outcome<Void>> outcomes = new ArrayList<>(claims.size());
    for (Claim claim : claims) {
      var outcome = new Outcome<Void>();
      claim.grant.connection.loop.post(() -> claim.release(outcome));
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
