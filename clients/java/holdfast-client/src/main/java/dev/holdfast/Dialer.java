package dev.holdfast;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Searches for a server. Each round tries all URLs at once, and the first server that responds is
 * used. While none does, the pause between rounds grows. Attempts of earlier rounds stay open,
 * because a slow network may still complete them.
 */
final class Dialer {
  /** The connection, as the dialer sees it. */
  interface Listener {
    /** Returns the longest pause that held locks and waits can afford. */
    long pauseMaxMs();

    void linked(Link link);

    /** The search goes on. */
    void attemptFailed(HoldfastException error);

    /** Every server has rejected the client for good, and the search is over. */
    void rejected(HoldfastException error);
  }

  /** Rounds since a server last worked. */
  int rounds;

  private final EventLoop loop;
  private final Settings settings;
  private final Listener listener;

  /** The open attempts, the oldest first. */
  private final List<Attempt> attempts = new ArrayList<>();

  private List<Attempt> round = List.of();
  private EventLoop.Timer timer;
  private Endpoint avoided;
  private long keyRejectedAt;
  private boolean wasAccepted;

  Dialer(EventLoop loop, Settings settings, Listener listener) {
    this.loop = loop;
    this.settings = settings;
    this.listener = listener;
  }

  /** Returns a random pause, so that clients that lost their server together return apart. */
  static long backoffMs(int tries) {
    return ThreadLocalRandom.current()
        .nextLong(Math.min(Limits.BACKOFF_MAX_MS, Limits.BACKOFF_MIN_MS << Math.min(tries, 16)));
  }

  boolean isDialing() {
    return timer != null;
  }

  /** Other servers get a head start over {@code toAvoid}, which may be null. */
  void start(Endpoint toAvoid) {
    if (!isDialing()) {
      avoided = toAvoid;
      keyRejectedAt = Call.NEVER;
      scheduleRound();
    }
  }

  void stop() {
    loop.cancel(timer);
    timer = null;
    attempts.forEach(Attempt::cancel);
    attempts.clear();
  }

  private void scheduleRound() {
    long pauseMs = rounds == 0 ? 0 : Math.min(listener.pauseMaxMs(), backoffMs(rounds - 1));
    rounds++;
    round = List.of();
    timer = loop.after(pauseMs, this::beginRound);
  }

  private void beginRound() {
    timer = loop.after(Math.min(listener.pauseMaxMs(), Limits.SILENCE_MS), this::endRound);
    round = settings.endpoints().stream().map(this::begin).toList();
  }

  private Attempt begin(Endpoint endpoint) {
    List<Attempt> earlier = attempts.stream().filter(one -> one.endpoint.equals(endpoint)).toList();
    if (earlier.size() >= Limits.ATTEMPTS_MAX) {
      // The oldest attempt gets all the time there is, so the second oldest is given up.
      earlier.get(1).cancel();
      attempts.remove(earlier.get(1));
    }
    long delayMs = endpoint.equals(avoided) ? Limits.HEAD_START_MS : 0;
    var attempt = new Attempt(loop, settings, endpoint, delayMs, this::ended);
    attempts.add(attempt);
    return attempt;
  }

  private void ended(Attempt attempt) {
    attempts.remove(attempt);
    if (attempt.link != null) {
      stop();
      wasAccepted = true;
      listener.linked(attempt.link);
      return;
    }
    listener.attemptFailed(attempt.error);
    if (!round.isEmpty() && round.stream().allMatch(one -> one.error != null)) {
      loop.cancel(timer);
      endRound();
    }
  }

  private void endRound() {
    if (round.stream().allMatch(one -> one.error == null)) {
      listener.attemptFailed(UnavailableException.silent(settings.endpoints()));
    }
    HoldfastException first = round.get(0).error;
    if (round.stream().anyMatch(one -> one.error == null || one.error.isRetryable())
        || mayGetNewKey(first)) {
      scheduleRound();
      return;
    }
    stop();
    rounds = 0;
    listener.rejected(first);
  }

  private boolean mayGetNewKey(HoldfastException rejection) {
    if (!rejection.code().equals("unauthenticated") || !settings.credentials().canChange) {
      return false;
    } else if (keyRejectedAt == Call.NEVER) {
      // Even the first token may have expired on its way.
      keyRejectedAt = EventLoop.now();
      return true;
    }
    return wasAccepted && EventLoop.now() - keyRejectedAt < Limits.NEW_TOKEN_MS;
  }
}
