package dev.holdfast;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Predicate;

/**
 * Searches for a server. Each round tries all URLs at once, and one of the first servers to respond
 * is used. While none does, the pause between rounds grows. Attempts of earlier rounds stay open,
 * because a slow network may still complete them.
 */
final class Dialer {
  /** The connection, as the dialer sees it. */
  interface Listener {
    /** Returns the longest pause that held locks and waits can afford. */
    long pauseMaxMs();

    /** {@code isPreferred} says that the link leads to {@link #preferred}. */
    void linked(Link link, boolean isPreferred);

    /** A server has reported its cluster, which may show that the link in use is outdated. */
    void checkCluster();

    /** The search goes on. */
    void attemptFailed(HoldfastException error);

    /** Every server has rejected the client for good, and the search is over. */
    void rejected(HoldfastException error);

    /** The client gives up its cluster, and the search goes on. */
    void startOver();
  }

  /** Rounds since a server last worked. */
  int rounds;

  /** The current search chooses this server if it is among the nearest. It may be null. */
  Endpoint preferred;

  /** The current search chooses this server last. It may be null. */
  Endpoint draining;

  final Cluster cluster;

  private final EventLoop loop;
  private final Settings settings;
  private final Listener listener;

  /** The open attempts, the oldest first. */
  private final List<Attempt> attempts = new ArrayList<>();

  /** The links that wait for the choice. */
  private final Map<Endpoint, Link> opened = new HashMap<>();

  /** When the client left each server that recently could not serve. */
  private final Map<Endpoint, Long> leftAt = new HashMap<>();

  /** How often each URL was skipped or left. Another address of its host comes first each time. */
  private final Map<Endpoint, Integer> turns = new HashMap<>();

  /** Null unless the server has asked for this search, which then may find nothing. */
  private Predicate<Link> isMoveTarget;

  private List<Attempt> round = List.of();
  private EventLoop.Timer timer;
  private boolean hasFoundBusyServer;
  private long keyRejectedAt;
  private boolean wasAccepted;

  Dialer(EventLoop loop, Settings settings, Listener listener) {
    this.loop = loop;
    this.settings = settings;
    this.listener = listener;
    cluster = new Cluster(settings.clusterId(), settings.endpoints());
  }

  /** Returns a random pause, so that clients that lost their server together return apart. */
  static long backoffMs(int tries) {
    return ThreadLocalRandom.current()
        .nextLong(Math.min(Limits.BACKOFF_MAX_MS, Limits.BACKOFF_MIN_MS << Math.min(tries, 16)));
  }

  boolean isDialing() {
    return timer != null;
  }

  /** Makes the server the last choice for a while. */
  void avoid(Endpoint endpoint) {
    leftAt.put(endpoint, EventLoop.now());
    turns.merge(endpoint, 1, Integer::sum);
  }

  /** Returns whether a server has become an ordinary choice again. */
  boolean endAvoidance() {
    return leftAt.values().removeIf(time -> EventLoop.now() - time >= Limits.AVOID_MS);
  }

  void start() {
    if (isMoveTarget != null) {
      stop();
    }
    if (!isDialing()) {
      endAvoidance();
      keyRejectedAt = Call.NEVER;
      scheduleRound();
    }
  }

  /** Looks once for a server in the same region with fewer than {@code below} sockets. */
  void move(Link from, long below) {
    if (!isDialing()) {
      isMoveTarget = link -> link.load < below && link.region.equals(from.region);
      turns.merge(from.endpoint, 1, Integer::sum);
      endAvoidance();
      beginRound();
    }
  }

  void stop() {
    loop.cancel(timer);
    timer = null;
    attempts.forEach(Attempt::cancel);
    attempts.clear();
    opened.values().forEach(Link::close);
    opened.clear();
    preferred = null;
    draining = null;
    isMoveTarget = null;
    cluster.pause();
  }

  private void scheduleRound() {
    long pauseMs = rounds == 0 ? 0 : Math.min(listener.pauseMaxMs(), backoffMs(rounds - 1));
    rounds++;
    round = List.of();
    timer = loop.after(pauseMs, this::beginRound);
  }

  private void beginRound() {
    timer = loop.after(Math.min(listener.pauseMaxMs(), Limits.SILENCE_MS), this::endRound);
    hasFoundBusyServer = false;
    // The attempts that begin first tend to open first, so each client has another order.
    List<Endpoint> shuffled = new ArrayList<>(settings.endpoints());
    Collections.shuffle(shuffled);
    round = shuffled.stream().map(this::begin).toList();
  }

  private Attempt begin(Endpoint endpoint) {
    List<Attempt> earlier = attempts.stream().filter(one -> one.endpoint.equals(endpoint)).toList();
    if (earlier.size() >= Limits.ATTEMPTS_MAX) {
      // The oldest attempt gets all the time there is, so the second oldest is given up.
      earlier.get(1).cancel();
      attempts.remove(earlier.get(1));
    }
    var attempt =
        new Attempt(loop, settings, endpoint, turns.getOrDefault(endpoint, 0), this::ended);
    attempts.add(attempt);
    return attempt;
  }

  private void ended(Attempt attempt) {
    attempts.remove(attempt);
    if (attempt.link != null) {
      attempt.error = admit(attempt.link);
      loop.post(listener::checkCluster);
    } else if (attempt.error.isRetryable() && !(attempt.error instanceof UnavailableException)) {
      // A process that is starting, stopping or overloaded may belong to the client's cluster.
      hasFoundBusyServer = true;
      cluster.found();
    }
    if (!opened.isEmpty()) {
      scheduleChoice();
      return;
    }
    if (isMoveTarget == null) {
      listener.attemptFailed(cluster.explain(attempt.error));
    }
    if (!round.isEmpty() && round.stream().allMatch(one -> one.error != null)) {
      loop.cancel(timer);
      endRound();
    }
  }

  /** Keeps the link for the choice, or returns why not. */
  private HoldfastException admit(Link link) {
    HoldfastException mismatch = cluster.check(link.endpoint, link.cluster);
    if (mismatch != null) {
      turns.merge(link.endpoint, 1, Integer::sum);
      opened.remove(link.endpoint, link);
    }
    if (mismatch != null || !link.equals(opened.computeIfAbsent(link.endpoint, key -> link))) {
      link.close();
    }
    return mismatch;
  }

  private Choice choice() {
    Map<Endpoint, Long> left = new HashMap<>(leftAt);
    if (draining != null) {
      left.put(draining, EventLoop.now());
    }
    return new Choice(
        settings.endpoints().stream().map(opened::get).filter(Objects::nonNull).toList(), left);
  }

  private void scheduleChoice() {
    boolean isPending = attempts.stream().anyMatch(one -> !opened.containsKey(one.endpoint));
    int voters = cluster.id.isEmpty() ? settings.endpoints().size() : 0;
    loop.cancel(timer);
    timer = loop.after(isPending ? choice().dueAt(voters) - EventLoop.now() : 0, this::choose);
  }

  private void choose() {
    if (cluster.id.isEmpty()) {
      cluster.join(choice().commonestCluster());
    }
    if (!wasAccepted) {
      cluster.warnOfOthers();
    }
    // A later response may have shown a newer restore than that of an earlier link.
    choice().links().forEach(this::admit);
    if (opened.isEmpty()) {
      boolean wasMove = isMoveTarget != null;
      stop();
      if (!wasMove) {
        start();
      }
      return;
    }
    cluster.found();
    Link chosen = isMoveTarget == null ? choice().pick(preferred) : choice().lightest(isMoveTarget);
    if (chosen == null) {
      stop();
      return;
    }
    boolean isPreferred = chosen.endpoint.equals(preferred);
    opened.remove(chosen.endpoint);
    stop();
    wasAccepted = true;
    listener.linked(chosen, isPreferred);
  }

  private void endRound() {
    if (isMoveTarget != null) {
      stop();
      return;
    }
    if (!hasFoundBusyServer && cluster.missed(listener::startOver)) {
      rounds = 0;
      scheduleRound();
      return;
    }
    if (round.stream().allMatch(one -> one.error == null)) {
      listener.attemptFailed(cluster.explain(UnavailableException.silent(settings.endpoints())));
    }
    Endpoint firstUrl = settings.endpoints().get(0);
    HoldfastException first =
        round.stream().filter(one -> one.endpoint.equals(firstUrl)).findAny().orElseThrow().error;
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
