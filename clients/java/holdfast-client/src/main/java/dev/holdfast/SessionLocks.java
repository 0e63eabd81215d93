package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The locks that one session's keep-alives renew. It runs on the event loop. */
final class SessionLocks {
  private final Connection connection;
  private final Map<Claim, Long> grantedAt = new HashMap<>();

  /**
   * Locks from an earlier link, in turn. A keep-alive does not move their events to the new one.
   */
  private final Set<Claim> withoutEvents = new LinkedHashSet<>();

  SessionLocks(Connection connection) {
    this.connection = connection;
  }

  void add(Claim lock) {
    grantedAt.put(lock, EventLoop.now());
  }

  void remove(Claim lock) {
    grantedAt.remove(lock);
    withoutEvents.remove(lock);
  }

  void relinked() {
    withoutEvents.addAll(grantedAt.keySet());
  }

  void loseAll() {
    List.copyOf(grantedAt.keySet()).forEach(lock -> lock.lose("session_ended"));
  }

  void renewed(Moment sentAt, Message response) {
    for (Claim lock : List.copyOf(grantedAt.keySet())) {
      // A keep-alive that was sent before a lock was granted did not renew it.
      if (sentAt.monotonicMs() > grantedAt.get(lock)) {
        lock.prolong(sentAt, response);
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
