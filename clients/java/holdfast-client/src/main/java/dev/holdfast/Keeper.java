package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.SequencedMap;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/** The claims and watches of a client, and the steps of closing it. It runs on the event loop. */
final class Keeper implements Connection.Listener {
  /** What a close does with the locks that are still held after the grace period. */
  enum Ending {
    /** Those of blocks are renewed, and the others are left to expire with a full TTL. */
    EXPIRE,
    /** Those of blocks are renewed, and the others are released. */
    RELEASE,
    /** None is renewed, and firings are not awaited. */
    DISCONNECT
  }

  final Connection connection;
  final Watches watches;
  final OpenLeases leases;
  final LongQueues longQueues;
  final AtomicLong acquires = new AtomicLong();
  final Schedule expiries = new Schedule();
  final Schedule renewals = new Schedule();

  /** The observers with many futures, which get the ticks in turn. Any thread may add to it. */
  final Queue<LossObservers> crowdedObservers = new ConcurrentLinkedQueue<>();

  /** Whether {@link Claim#drop} was called since the last tick. */
  volatile boolean hasDropped;

  /** The running acquires of groups. If a close fails one, its thread releases what it has got. */
  final AtomicInteger openGroups = new AtomicInteger();

  /** The claims that are renewed, by token. */
  private final Map<String, Claim> claims = new LinkedHashMap<>();

  /** The claims of the running firings. */
  private final Set<Claim> firings = new LinkedHashSet<>();

  /** The threads that wait in {@link #close}, the earliest first. */
  private final SequencedMap<Outcome<Void>, Thread> closers = new LinkedHashMap<>();

  private boolean awaitsFirings;
  private boolean isGraceOver;
  private boolean hasClosed;

  /** Null unless the client is closing. */
  private Runnable closingStep;

  private EventLoop.Timer closingTimer;

  Keeper(Settings settings) {
    connection = new Connection(settings, this);
    watches = new Watches(connection);
    leases = new OpenLeases(connection.loop);
    longQueues = new LongQueues(connection.loop);
    // A class that is first used while the heap is full may stay unusable for good.
    Log.initialize();
  }

  /** Prepares an acquire, on the caller's thread. An empty name opens a session. */
  Acquiring<Claim> acquiring(String name, Params params) {
    Thread caller = Thread.currentThread();
    Acquiring.Factory<Claim> keep =
        (grant, sentAt, response) -> {
          Moment renewUntil = sentAt.plus(response.number("waitedMs") + params.maxHoldMs());
          return new Claim(this, grant, renewUntil, caller).begin(sentAt, response);
        };
    return new Acquiring<>(
        this, name, params.fields(), params.waitMs(), params.session(), keep, Claim::discard);
  }

  /** Runs on the caller's thread, like {@code wrap}. */
  <T> T acquire(String name, Params params, Function<Claim, T> wrap) {
    Claim claim = acquiring(name, params).await();
    try {
      return wrap.apply(claim);
    } catch (OutOfMemoryError e) {
      claim.drop();
      throw e;
    }
  }

  void add(Claim claim) {
    claims.put(claim.grant.token, claim);
    if (claim.grant.isFiring) {
      firings.add(claim);
    }
  }

  void remove(Claim claim) {
    if (firings.remove(claim) && awaitsFirings) {
      resumeClosing();
    }
    if (isGraceOver && claim.isInBlock && claim.session != null) {
      claim.session.leaveToExpire();
    }
    if (claims.remove(claim.grant.token, claim) && hasClosed && claims.isEmpty()) {
      // This was the last claim that outlasted the close.
      connection.loop.post(this::awaitResponses);
    }
  }

  boolean isRenewing(Claim claim) {
    return claims.containsKey(claim.grant.token);
  }

  /** Signals the loss of this client's claim with the token, if there is one. */
  void lose(String token) {
    Claim claim = claims.get(token);
    if (claim != null) {
      claim.lose("not_held");
    }
  }

  @Override
  public void linked() {
    claims.values().forEach(Claim::relinked);
  }

  @Override
  public void event(Message event) {
    if (!event.string("event").equals("lost")) {
      watches.event(event);
      return;
    }
    Claim claim = claims.get(event.string("lockToken"));
    if (claim != null) {
      String reason = event.string("reason");
      (claim.session != null && reason.equals("session_ended") ? claim.session : claim)
          .lose(reason);
    }
  }

  @Override
  public void lateEvent(Message event) {
    watches.lateEvent(event);
  }

  @Override
  public long tick() {
    if (hasDropped) {
      hasDropped = false;
      List.copyOf(claims.values()).forEach(Claim::discardIfDropped);
    }
    LossObservers crowded = crowdedObservers.peek();
    if (crowded != null) {
      if (crowded.tick()) {
        crowdedObservers.add(crowded);
      }
      crowdedObservers.remove();
    }
    Moment now = Moment.now();
    renewals.run(now);
    return expiries.run(now);
  }

  @Override
  public void expire() {
    List.copyOf(claims.values()).forEach(Claim::expire);
  }

  @Override
  public void failed(HoldfastException error) {
    watches.endAll(error);
  }

  @Override
  public void startedOver() {
    List.copyOf(claims.values()).forEach(claim -> claim.lose("not_held"));
    watches.startedOver();
  }

  @Override
  public void recovered() {
    claims.values().forEach(Claim::recovered);
    longQueues.recovered();
    if (closingStep != null) {
      resumeClosing();
    }
  }

  private void resumeClosing() {
    connection.loop.cancel(closingTimer);
    closingTimer = connection.loop.after(0, closingStep);
  }

  /** Runs on the caller's thread. A second close waits for the first. */
  void close(Ending ending, long graceMs, long leaseGraceMs, Predicate<Claim> isAwaited) {
    Thread closer = Thread.currentThread();
    long graceUntil = EventLoop.now() + graceMs;
    long leasesUntil = EventLoop.now() + leaseGraceMs;
    long longestMs = Math.max(graceMs, leaseGraceMs) + Limits.FINISH_MS;
    var closed = new Outcome<Void>(connection.settings.giveUpAt() + longestMs);
    Runnable begin =
        () -> {
          if (hasClosed) {
            closed.settle(null, null);
            return;
          }
          closers.put(closed, closer);
          if (awaitsFirings) {
            resumeClosing();
          } else if (closingStep == null) {
            Runnable last =
                () -> {
                  // A closer that has returned may have gone back to work under its leases.
                  Thread waiting = closers.isEmpty() ? null : closers.firstEntry().getValue();
                  endClaims(ending);
                  awaitLeases(waiting, leasesUntil);
                };
            Runnable next = () -> awaitHolders(ending, graceUntil, isAwaited, last);
            if (ending != Ending.DISCONNECT && !firings.isEmpty()) {
              awaitFirings(graceUntil, next);
            } else {
              next.run();
            }
          }
        };
    connection.loop.post(begin, begin);
    try {
      closed.await();
    } catch (UnavailableException stalled) {
      // The loop closes the client when it runs again.
      Log.write(Level.WARNING, "The client is not closed yet: " + stalled.getMessage());
    }
    Log.flush(connection.loop);
  }

  /**
   * Ends elections and standbys. All other calls and locks work until the last firing has ended.
   */
  private void awaitFirings(long giveUpAt, Runnable next) {
    connection.endStandbys();
    Claim.signalLosses(
        claims.values().stream().filter(claim -> claim.grant.isLeadership).toList(), "closed");
    long flushUntil = EventLoop.now() + Limits.FINISH_MS;
    closingStep =
        () -> {
          awaitsFirings = !firings.isEmpty();
          if (!awaitsFirings) {
            next.run();
            return;
          }
          // The JVM may exit next, so the releases of the standbys go first.
          if (!needsFlush(flushUntil)) {
            dismissClosers(EventLoop.now() >= giveUpAt);
          }
          if (!closers.isEmpty()) {
            closingTimer = connection.loop.after(Limits.CLOSE_POLL_MS, closingStep);
          }
        };
    closingStep.run();
  }

  /** Lets closers return although firings run. None waits for a firing on its own thread. */
  private void dismissClosers(boolean isTimeUp) {
    for (var closed : List.copyOf(closers.keySet())) {
      Thread closer = closers.get(closed);
      if (isTimeUp || firings.stream().allMatch(claim -> claim.acquirer.equals(closer))) {
        firings.stream().filter(claim -> claim.msLeft() > 0).forEach(Keeper::warnOfFiring);
        closed.settle(null, null);
        closers.remove(closed);
      }
    }
  }

  private static void warnOfFiring(Claim claim) {
    Log.write(
        Level.WARNING,
        "The client closes while the job "
            + Json.write(claim.grant.name)
            + " is still running. If the JVM exits first, its firing can run again");
  }

  private void awaitHolders(
      Ending ending, long giveUpAt, Predicate<Claim> isAwaited, Runnable next) {
    List<Claim> all = List.copyOf(claims.values());
    Queue<Claim> awaited = new ArrayDeque<>(all.stream().filter(isAwaited).toList());
    if (ending != Ending.DISCONNECT) {
      all.forEach(Claim::endWithLastLock);
    }
    Claim.signalLosses(all, "closed");
    connection.beginClosing();
    poll(() -> anyLeft(awaited, this::isRenewing), giveUpAt, next);
  }

  private void endClaims(Ending ending) {
    // The newest come first, so a session ends after its locks.
    List<Claim> all = List.copyOf(claims.values()).reversed();
    if (ending == Ending.DISCONNECT) {
      all.forEach(Claim::stopRenewing);
    } else if (ending == Ending.RELEASE) {
      releaseLeftOver(all);
    } else {
      all.forEach(Claim::leaveToExpire);
    }
    isGraceOver = true;
  }

  private static void releaseLeftOver(List<Claim> all) {
    Set<Claim> needed = all.stream().filter(Claim::hasBlock).collect(Collectors.toSet());
    for (Claim claim : all) {
      // The end of a session releases all its locks with one request, but starts their lock delays.
      boolean isCovered =
          claim.session != null && !claim.grant.hasLockDelay && !needed.contains(claim.session);
      if (claim.needsRelease() && !needed.contains(claim) && !isCovered) {
        claim.discard();
      }
    }
  }

  private void warnOfLeftOver() {
    List<Claim> left = claims.values().stream().filter(Claim::isLeftOver).toList();
    if (left.isEmpty()) {
      return;
    }
    String names =
        left.stream()
            .limit(Limits.LOGGED_NAMES_MAX)
            .map(claim -> claim.locks == null ? Json.write(claim.grant.name) : "a session")
            .collect(Collectors.joining(", "));
    int more = left.size() - Limits.LOGGED_NAMES_MAX;
    Log.write(
        Level.WARNING,
        "The client has closed, and these locks are left to expire: "
            + names
            + (more > 0 ? " and " + more + " more" : "")
            + ". Release them first, or call closeReleasingLocks");
  }

  private void awaitLeases(Thread closer, long giveUpAt) {
    Queue<Lease> awaited = leases.inUse();
    poll(() -> anyLeft(awaited, lease -> lease.isInUse(closer)), giveUpAt, this::awaitResponses);
  }

  /** Drops the first items while they are done, so that no later poll visits them again. */
  private static <T> boolean anyLeft(Queue<T> items, Predicate<T> isBusy) {
    while (!items.isEmpty() && !isBusy.test(items.element())) {
      items.remove();
    }
    return !items.isEmpty();
  }

  private void awaitResponses() {
    long finishAt = EventLoop.now() + Limits.FINISH_MS;
    poll(
        () -> leases.hasUnlocks() || needsFlush(finishAt),
        Math.max(finishAt, connection.settings.giveUpAt()),
        this::finishClosing);
  }

  private boolean needsFlush(long until) {
    return EventLoop.now() < until
        ? connection.hasCalls() || openGroups.get() > 0
        : connection.early.areAwaited();
  }

  private void finishClosing() {
    if (!hasClosed) {
      leases.warn("the client closes");
      warnOfLeftOver();
    }
    if (claims.isEmpty()) {
      connection.close();
    }
    hasClosed = true;
    closingStep = null;
    closers.keySet().forEach(closed -> closed.settle(null, null));
    closers.clear();
  }

  private void poll(BooleanSupplier isBusy, long giveUpAt, Runnable next) {
    closingStep =
        () -> {
          if (isBusy.getAsBoolean() && EventLoop.now() < giveUpAt) {
            closingTimer = connection.loop.after(Limits.CLOSE_POLL_MS, closingStep);
          } else {
            next.run();
          }
        };
    closingStep.run();
  }
}
