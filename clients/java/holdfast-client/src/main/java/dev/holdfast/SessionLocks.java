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
  final NewSessions.Progress progress = new NewSessions.Progress();

  /** The acquires that wait in the client, so that the service can't end them with the session. */
  final Set<Call> heldBack = new HashSet<>();

  private final Connection connection;
  private final Set<Claim> all = new HashSet<>();

  /** The locks that no keep-alive has renewed yet. The others cost nothing at a keep-alive. */
  private final Map<Claim, Long> grantedAt = new LinkedHashMap<>();

  /**
   * Locks from an earlier link, in turn. A keep-alive does not move their events to the new one.
   */
  private final Set<Claim> withoutEvents = new LinkedHashSet<>();

  SessionLocks(Connection connection) {
    this.connection = connection;
  }

  void add(Claim lock) {
    all.add(lock);
    grantedAt.put(lock, EventLoop.now());
  }

  void remove(Claim lock) {
    all.remove(lock);
    grantedAt.remove(lock);
    withoutEvents.remove(lock);
  }

  void relinked() {
    withoutEvents.addAll(all);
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

  void renewed(Moment sentAt) {
    for (Claim lock : List.copyOf(grantedAt.keySet())) {
      // A keep-alive that was sent before a lock was granted did not renew it.
      if (sentAt.monotonicMs() > grantedAt.get(lock)) {
        lock.followSession();
        grantedAt.remove(lock);
      }
    }
    withoutEvents.stream().limit(Limits.VERIFIED_LOCKS_MAX).toList().forEach(this::verify);
  }

  private void verify(Claim lock) {
    withoutEvents.remove(lock);
    withoutEvents.add(lock);
    var call =
        new Call("verify", lock.grant.name, lock.grant.token, connection.settings.timeoutMs());
    call.handler =
        (response, error) -> {
          if (error != null) {
            Log.write(Level.DEBUG, "A lock of a session was not verified: " + error.getMessage());
          } else if (!response.flag("current")) {
            lock.lose("not_held");
          }
        };
    connection.submit(call);
  }
}
