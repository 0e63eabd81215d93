package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The locks that one session's keep-alives renew. It runs on the event loop. */
final class SessionLocks {
  /** In a keep-alive's list of forced locks, this stands for too many to list. */
  private static final long ANY_TOKEN = 0;

  /** The acquires that wait in the client, so that the service can't end them with the session. */
  final Set<Call> heldBack = new HashSet<>();

  private final Connection connection;
  private final Set<Claim> all = new HashSet<>();

  /** The locks that no keep-alive has renewed yet. The others cost nothing at a keep-alive. */
  private final Map<Claim, Long> grantedAt = new LinkedHashMap<>();

  /** The fencing tokens that the last keep-alive has listed as forced out. */
  private Set<Long> forced = Set.of();

  /** The locks to verify, because fencing tokens are unique only per lock. */
  private final Set<Claim> suspects = new LinkedHashSet<>();

  /** The suspects whose verification has failed. The next keep-alive tries again. */
  private final Set<Claim> unverified = new HashSet<>();

  private final Set<Call> verifying = new HashSet<>();

  /** Ends the session of a closed client once its locks are released. It is null otherwise. */
  Runnable afterLastLock;

  SessionLocks(Connection connection) {
    this.connection = connection;
  }

  boolean isEmpty() {
    return all.isEmpty();
  }

  boolean hasBlock() {
    return all.stream().anyMatch(lock -> lock.isInBlock);
  }

  void add(Claim lock) {
    all.add(lock);
    grantedAt.put(lock, EventLoop.now());
    lock.hurryKeepAlive();
    // The keep-alive's response may have overtaken the grant.
    if (isListed(lock)) {
      suspects.add(lock);
      verifySuspects();
    }
  }

  void remove(Claim lock) {
    all.remove(lock);
    grantedAt.remove(lock);
    suspects.remove(lock);
    unverified.remove(lock);
    if (all.isEmpty() && afterLastLock != null) {
      Runnable end = afterLastLock;
      afterLastLock = null;
      end.run();
    }
  }

  /** The request that ends the session also releases its locks. */
  void releasedTogether() {
    all.forEach(Claim::skipRelease);
  }

  void loseAll() {
    List.copyOf(heldBack).forEach(call -> connection.fail(call, HoldfastException.sessionEnded()));
    List<Claim> locks = List.copyOf(all);
    Claim.signalLosses(locks, "session_ended");
    locks.forEach(Claim::stopRenewing);
  }

  void renewed(Moment sentAt, Message response) {
    for (Claim lock : List.copyOf(grantedAt.keySet())) {
      // A keep-alive that was sent before a lock was granted did not renew it.
      if (sentAt.monotonicMs() > grantedAt.get(lock)) {
        lock.followSession();
        grantedAt.remove(lock);
      } else {
        lock.hurryKeepAlive();
      }
    }
    forced = Set.copyOf(response.numbers("forced"));
    if (!forced.isEmpty()) {
      all.stream().filter(this::isListed).forEach(suspects::add);
    }
    suspects.addAll(unverified);
    unverified.clear();
    verifySuspects();
  }

  private boolean isListed(Claim lock) {
    return forced.contains(lock.fencingToken) || forced.contains(ANY_TOKEN);
  }

  private void verifySuspects() {
    while (!suspects.isEmpty() && verifying.size() < Limits.VERIFYING_LOCKS_MAX) {
      Claim lock = suspects.iterator().next();
      suspects.remove(lock);
      verify(lock);
    }
  }

  private void verify(Claim lock) {
    var call =
        new Call("verify", lock.grant.name, lock.grant.token, connection.settings.timeoutMs());
    call.outlivesClose = true;
    call.handler =
        (response, error) -> {
          verifying.remove(call);
          if (error == null && !response.flag("current")) {
            lock.lose("not_held");
          } else if (error != null && all.contains(lock)) {
            unverified.add(lock);
            Log.write(Level.DEBUG, "A lock of a session was not verified: " + error.getMessage());
          }
          verifySuspects();
        };
    connection.submit(call);
    verifying.add(call);
  }
}
