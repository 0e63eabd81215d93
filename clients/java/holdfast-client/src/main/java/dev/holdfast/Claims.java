package dev.holdfast;

import dev.holdfast.internal.Limits;
import java.util.List;

/**
 * The claims of one {@link Held}. Any thread may check them. The claims of a group report their
 * changes, so that a check does not visit them all.
 */
final class Claims {
  final List<Claim> all;

  // The deadlines of a group's claims on each clock. They belong to the event loop.
  private Timetable<Claim> byMonotonicClock;
  private Timetable<Claim> byWallClock;

  /** The earliest of these deadlines. While it is null, a check visits the claims. */
  private volatile Moment earliest;

  // The first claim that has ended, and the first that was lost, or null.
  private volatile Claim ended;
  private volatile Claim lost;

  Claims(List<Claim> all) {
    this.all = all;
    if (all.size() > 1) {
      all.get(0).keeper.connection.loop.post(this::index);
    }
  }

  long msLeft() {
    long leastMs = indexedMsLeft();
    if (leastMs <= 0 && ended == null) {
      leastMs = Limits.FOREVER_MS;
      for (Claim claim : all) {
        leastMs = Math.min(leastMs, claim.msLeft());
      }
    }
    return ended == null ? leastMs : 0;
  }

  void throwIfEnded() {
    Held.throwIfEnded(ended == null ? all : List.of(ended));
  }

  /** Returns null unless a claim was lost. */
  LockLostException loss() {
    if (indexedMsLeft() <= 0 && lost == null) {
      for (Claim claim : all) {
        LockLostException loss = claim.loss();
        if (loss != null) {
          return loss;
        }
      }
    }
    return lost == null ? null : lost.loss();
  }

  /** Any thread may call it. */
  void ended(Claim claim, boolean isLost) {
    if (isLost && lost == null) {
      lost = claim;
    }
    if (ended == null) {
      ended = claim;
    }
  }

  /** {@code deadline} is null if the claim has ended or follows its session. Runs on the loop. */
  void setDeadline(Claim claim, Moment deadline) {
    if (deadline == null) {
      byMonotonicClock.remove(claim);
      byWallClock.remove(claim);
    } else {
      // If this fails halfway, the index lacks a deadline and must never be used again.
      Runnable put =
          () -> {
            byMonotonicClock.put(claim, deadline.monotonicMs());
            byWallClock.put(claim, deadline.wallMs());
          };
      claim.keeper.connection.loop.guard(put, () -> earliest = null);
    }
    if (earliest != null) {
      publish();
    }
  }

  private void index() {
    byMonotonicClock = new Timetable<>();
    byWallClock = new Timetable<>();
    all.forEach(claim -> claim.join(this));
    publish();
  }

  private void publish() {
    earliest = new Moment(byMonotonicClock.firstTime(), byWallClock.firstTime());
  }

  /** Unless the result is positive, only the claims themselves can tell. */
  private long indexedMsLeft() {
    Moment deadline = earliest;
    if (deadline == null) {
      return 0;
    }
    Claim session = all.get(0).session;
    return Math.min(deadline.msLeft(), session == null ? Limits.FOREVER_MS : session.msLeft());
  }
}
