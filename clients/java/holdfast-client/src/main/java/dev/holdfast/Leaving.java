package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.Set;

/** Decides when to look for another server although the link responds. It runs on the loop. */
final class Leaving {
  /** The server can't reach the lock, which another server might. */
  static final Set<String> CUT_OFF = Set.of("shard_unavailable", "outcome_unknown", "moving");

  /** A listing is slow on any server, and a forced release can't be sent again. */
  private static final Set<String> NEVER_DELAYED = Set.of("list", "force");

  private final Dialer dialer;
  private final boolean hasOthers;
  private long lastLeftAt = -Limits.FOREVER_MS;
  private long leftForRejectionAt = -Limits.FOREVER_MS;
  private long leftForEarlierRejectionAt = -Limits.FOREVER_MS;

  /** 0 unless such a search is under way. */
  private long searchUntil;

  /** The call that the server could not serve, or null. */
  private Call cause;

  /** How many servers in a row were left for a delayed call. */
  private int delayMoves;

  private long lastDelayAt;
  private long overloadedAt = -Limits.FOREVER_MS;

  /** The longest time that a recent successful renewal took, and until when that counts. */
  private long slowestMs;

  private long slowUntil;

  /** The sum of the ticks' intervals, in which a pause of this process does not count. */
  private long tickMs;

  /** The renewals that were sent, by the time before which they can't be overdue. */
  private final Timetable<Call> renewals = new Timetable<>();

  /** The renewals in flight, by the start of the second half of their time. */
  private final Timetable<Call> halfways = new Timetable<>();

  /** The renewals in flight that have reached that second half, by their deadlines. */
  private final Timetable<Call> finishing = new Timetable<>();

  /** The other calls in flight, by the {@code tickMs} before which they can't be delayed. */
  private final Timetable<Call> others = new Timetable<>();

  Leaving(Dialer dialer, Settings settings) {
    this.dialer = dialer;
    hasOthers = settings.endpoints().size() > 1;
  }

  boolean isSearching() {
    return searchUntil > 0;
  }

  /** Ends any search, whatever has started it. */
  void stop() {
    dialer.stop();
    searchUntil = 0;
    cause = null;
  }

  void sent(Call call) {
    call.sentAtTickMs = tickMs;
    if (call.isRenewal()) {
      renewals.put(call, call.firstSentAt + overdueMs(call));
      halfways.put(call, (call.firstSentAt + call.giveUpAt) / 2);
    } else if (!NEVER_DELAYED.contains(call.op)) {
      others.put(call, tickMs + patienceMs(call));
    }
  }

  void forget(Call call) {
    renewals.remove(call);
    halfways.remove(call);
    finishing.remove(call);
    others.remove(call);
  }

  /** Takes the code of a response, which is empty after a success. */
  void responded(Link link, Call call, String code) {
    forget(call);
    if (call.isRenewal() && code.isEmpty()) {
      renewed(call, now());
    } else if (call.isRenewal()) {
      renewals.put(call, now());
    }
    boolean isCutOff = CUT_OFF.contains(code) || (code.equals("internal") && call.isRenewal());
    if (code.isEmpty() && call == cause) {
      stop();
    } else if (code.equals("overloaded")) {
      overloadedAt = now();
    } else if (code.equals("draining")) {
      // It is not avoided later, or a rolling restart would crowd all clients onto one process.
      search(Limits.FOREVER_MS);
      dialer.preferred = null;
      dialer.draining = link.endpoint;
    } else if (isCutOff
        && hasOthers
        && !dialer.isDialing()
        && now() - leftForEarlierRejectionAt >= Limits.AVOID_INTERVAL_MS) {
      leftForEarlierRejectionAt = leftForRejectionAt;
      leftForRejectionAt = now();
      leave(link, call, "it responded with " + code);
    }
  }

  /**
   * Raises the client's patience after a slow success. A move discards most responses that are on
   * their way, and the next server may be as slow.
   */
  private void renewed(Call renewal, long now) {
    long tookMs = now - renewal.sentAt.monotonicMs();
    if (tookMs >= Limits.OVERDUE_MIN_MS) {
      slowestMs = now < slowUntil ? Math.max(slowestMs, tookMs) : tookMs;
      // Until the lock's next renewal has had its response.
      long memoryMs = Math.min(Limits.DELAY_MEMORY_MS, renewal.giveUpAt - renewal.firstSentAt);
      slowUntil = Math.max(slowUntil, now + memoryMs);
    }
  }

  /** Returns until when a response may still come, given how slow the renewals have been. */
  private long expectedUntil(Call call) {
    return call.isInFlight
        ? Math.min(call.sentAt.monotonicMs() + Limits.SLOW_FACTOR * slowestMs, slowUntil)
        : 0;
  }

  /** Runs at each tick with a link. */
  void checkCalls(Link link, long elapsedMs) {
    tickMs += elapsedMs;
    long now = now();
    for (Call late = halfways.takeDue(now); late != null; late = halfways.takeDue(now)) {
      finishing.put(late, late.giveUpAt);
    }
    checkRenewals(link, now);
    checkDelays(link);
  }

  /** A server may hold a renewal for longer than its lock lasts, and still respond to pings. */
  private void checkRenewals(Link link, long now) {
    while (!dialer.isDialing() && renewals.firstTime() <= now) {
      Call renewal = renewals.takeDue(now);
      long triedSince = Math.max(renewal.firstSentAt, Math.max(link.openedAt, lastLeftAt));
      long overdueAt = Math.max(triedSince + overdueMs(renewal), expectedUntil(renewal));
      if (!mustFinishHere(renewal)) {
        renewals.put(renewal, Math.max(overdueAt, now + 1));
        // A move for one lock must not cost a lock that has less time left.
        if (now >= overdueAt && renewal.giveUpAt < finishing.firstTime()) {
          // Even a single URL may lead to another process next time.
          leave(link, renewal, "a renewal is overdue");
        }
      }
    }
  }

  /**
   * Leaves a server that delays any other call. A move discards most responses that are on their
   * way. So each one doubles the client's patience, and a service that is slow everywhere can still
   * respond.
   */
  private void checkDelays(Link link) {
    // A move would only carry the load to the next server.
    if (now() - overloadedAt < Limits.OVERLOAD_MEMORY_MS) {
      return;
    }
    if (now() - lastDelayAt > Limits.DELAY_MEMORY_MS) {
      delayMoves = 0;
    }
    while (!dialer.isDialing()
        && finishing.firstTime() == Call.NEVER
        && others.firstTime() <= tickMs) {
      Call call = others.takeDue(tickMs);
      long delayedAt = call.sentAtTickMs + (patienceMs(call) << delayMoves);
      long leftMs = Math.max(delayedAt - tickMs, expectedUntil(call) - now());
      if (!mustFinishHere(call)) {
        long untilResetMs = lastDelayAt + Limits.DELAY_MEMORY_MS - now();
        others.put(call, tickMs + Math.max(1, Math.min(leftMs, untilResetMs)));
        if (leftMs <= 0) {
          delayMoves++;
          lastDelayAt = now();
          leave(link, call, "a response is overdue");
        }
      }
    }
  }

  /** Runs at each tick while the link responds. */
  void tick(Link link) {
    if (isSearching() && now() > searchUntil) {
      stop();
    }
    // The client may have left a near server for a distant one.
    if (!dialer.isDialing() && dialer.endAvoidance() && hasOthers) {
      search(Limits.SEARCH_MS);
      dialer.preferred = link.endpoint;
    }
  }

  private static long patienceMs(Call call) {
    return Math.min(Limits.DELAY_MS, overdueMs(call));
  }

  private static long overdueMs(Call call) {
    return Math.max(
        Limits.OVERDUE_MIN_MS, (call.giveUpAt - call.firstSentAt) / Limits.OVERDUE_DIVISOR);
  }

  /**
   * The second half of a call's time is left to one server, so that a slow service can finish. A
   * server that has rejected the call has nothing to finish.
   */
  private static boolean mustFinishHere(Call call) {
    return call.isInFlight && call.giveUpAt - now() < now() - call.firstSentAt;
  }

  private void leave(Link link, Call call, String reason) {
    if (!dialer.isDialing()) {
      Log.write(Level.WARNING, "Trying to replace " + link.endpoint + ": " + reason);
      lastLeftAt = now();
      cause = call;
      dialer.avoid(link.endpoint);
      dialer.rounds = 0;
      search(Limits.SEARCH_MS);
    }
  }

  private void search(long limitMs) {
    searchUntil = now() + limitMs;
    dialer.start();
  }
}
