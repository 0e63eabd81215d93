package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;

/** The claims and watches of a client, and the steps of closing it. It runs on the event loop. */
final class Keeper implements Connection.Listener {
  final Connection connection;
  final Watches watches;

  /** The claims that are renewed, by token. */
  private final Map<String, Claim> claims = new LinkedHashMap<>();

  /** By token: the shortest TTL that a late copy from an earlier adoption may still set. */
  private final Map<String, Long> pendingTtls = new LinkedHashMap<>();

  private final Outcome<Void> closed = new Outcome<>();

  Keeper(Settings settings) {
    connection = new Connection(settings, this);
    watches = new Watches(connection);
  }

  /** Runs on the caller's thread. The arguments are those of {@link Acquiring}. */
  Claim acquire(String name, Map<String, Object> fields, long waitMs, Claim session) {
    Thread caller = Thread.currentThread();
    Acquiring.Factory<Claim> keep =
        (grant, sentAt, response) ->
            new Claim(this, grant, Limits.FOREVER_MS, caller).begin(sentAt, response);
    return new Acquiring<>(connection, name, fields, waitMs, session, keep).await();
  }

  void add(Claim claim) {
    claims.put(claim.grant.token, claim);
  }

  void remove(Claim claim) {
    claims.remove(claim.grant.token, claim);
  }

  void supersede(String token) {
    Claim earlier = claims.get(token);
    if (earlier != null) {
      recordPendingTtl(token, earlier.pendingTtlMs);
      earlier.supersede();
    }
  }

  void recordPendingTtl(String token, long ttlMs) {
    pendingTtls.merge(token, ttlMs, Math::min);
    if (pendingTtls.size() > Limits.FAILED_ADOPTIONS_MAX) {
      pendingTtls.remove(pendingTtls.keySet().iterator().next());
    }
  }

  long pendingTtlOf(String token) {
    return pendingTtls.getOrDefault(token, Limits.FOREVER_MS);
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
  public long tick() {
    long leastMs = Limits.FOREVER_MS;
    for (Claim claim : List.copyOf(claims.values())) {
      long leftMs = claim.tick();
      if (leftMs > 0) {
        leastMs = Math.min(leastMs, leftMs);
      }
    }
    return leastMs;
  }

  /** Runs on the caller's thread. A second close waits for the first. */
  void close(boolean release, long graceMs, Predicate<Claim> isAwaited) {
    connection.loop.post(() -> beginClosing(release, graceMs, isAwaited));
    closed.await();
    Log.flush(connection.loop);
  }

  private void beginClosing(boolean release, long graceMs, Predicate<Claim> isAwaited) {
    if (connection.isClosed()) {
      return;
    }
    // The newest come first, so a session ends after its locks.
    List<Claim> all = new ArrayList<>(claims.values());
    Collections.reverse(all);
    List<Claim> awaited = all.stream().filter(isAwaited).toList();
    all.forEach(claim -> claim.signalLoss("closed"));
    connection.beginClosing();
    poll(
        () -> awaited.stream().anyMatch(claim -> claims.containsKey(claim.grant.token)),
        EventLoop.now() + graceMs,
        () -> {
          all.forEach(release ? Claim::discard : Claim::stopRenewing);
          poll(connection::hasCalls, EventLoop.now() + Limits.FINISH_MS, this::finishClosing);
        });
  }

  private void finishClosing() {
    connection.close();
    closed.settle(null, null);
  }

  private void poll(BooleanSupplier isBusy, long giveUpAt, Runnable next) {
    if (isBusy.getAsBoolean() && EventLoop.now() < giveUpAt) {
      connection.loop.after(Limits.CLOSE_POLL_MS, () -> poll(isBusy, giveUpAt, next));
    } else {
      next.run();
    }
  }
}
