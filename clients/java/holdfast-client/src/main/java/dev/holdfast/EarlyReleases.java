package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;

/**
 * The releases whose callers may go on before the commit. It runs on the event loop.
 *
 * <pre>
 * marked ─ the interim response ─► unconfirmed ─► ended
 *    └──── the server sends none ───────────────► ended
 * </pre>
 *
 * An unconfirmed release stays an open call, and is retried, because a failover may undo it.
 */
final class EarlyReleases {
  private static final Set<String> BLOCKED = Set.of("lock_held", "wait_timeout", "mode_conflict");
  private static final Message RELEASED = new Message(Map.of("status", 204));

  private final EventLoop loop;
  private final Settings settings;

  /** The marked and the unconfirmed calls, with the handler that takes over at the interim. */
  private final Map<Call, Call.Handler> open = new HashMap<>();

  /** Some of those, with the end of their callers' timeouts, until which a close or exit waits. */
  private final Map<Call, Long> unconfirmed = new HashMap<>();

  /** Copies up to this id were sent before the end of an unconfirmed release that was retried. */
  private long lastDoubtfulId;

  /** Registered while any call is open. It stays until the client rests, as it is costly to add. */
  private Thread hook;

  /** Once the JVM's shutdown has begun, nothing would wait for another early release. */
  private boolean isExiting;

  EarlyReleases(EventLoop loop, Settings settings) {
    this.loop = loop;
    this.settings = settings;
  }

  void mark(Call call, Call.Handler confirmed) {
    if (settings.earlyRelease() && open.size() < Limits.EARLY_RELEASES_MAX && delaysExit()) {
      open.put(call, confirmed);
      call.isEarly = true;
    }
  }

  /** Follows the interim response. Later copies are ordinary releases, which commit at once. */
  void returnEarly(Call call) {
    unconfirmed.put(call, call.giveUpAt);
    call.isEarly = false;
    call.giveUpAt = now() + Limits.RELEASE_RETRY_MS;
    call.handler.done(RELEASED, null);
    call.handler = open.get(call);
  }

  void ended(Call call, long lastId) {
    open.remove(call);
    if (unconfirmed.remove(call) != null && call.sends > 1) {
      lastDoubtfulId = lastId;
    }
  }

  /** Returns whether the response may show a claim that the client had released before the call. */
  boolean isDoubtful(Call call, Message response) {
    boolean showsClaims =
        switch (call.op) {
          case "acquire" -> BLOCKED.contains(response.code());
          case "get", "verify" -> response.code().isEmpty();
          default -> false;
        };
    return showsClaims
        && (call.id <= lastDoubtfulId
            || unconfirmed.keySet().stream()
                .anyMatch(one -> one.name.equals(call.name) && one.firstId < call.firstId));
  }

  boolean areAwaited() {
    long now = now();
    return unconfirmed.values().stream().anyMatch(until -> now < until);
  }

  /** No call is open any more. The hook would keep alive a client that the program has dropped. */
  void rest() {
    try {
      if (hook != null) {
        Runtime.getRuntime().removeShutdownHook(hook);
      }
    } catch (IllegalStateException e) {
      isExiting = true;
    }
    hook = null;
  }

  private boolean delaysExit() {
    try {
      if (hook == null && !isExiting) {
        Thread next = Daemons.newThread("exit", this::delayExit);
        Runtime.getRuntime().addShutdownHook(next);
        hook = next;
      }
    } catch (IllegalStateException e) {
      isExiting = true;
    }
    return !isExiting;
  }

  /** Runs on the hook's thread. */
  private void delayExit() {
    try {
      while (isWorthWaiting()) {
        Thread.sleep(Limits.CLOSE_POLL_MS);
      }
    } catch (InterruptedException | UnavailableException e) {
      Log.write(Level.WARNING, "The JVM exits without waiting for releases", e);
    }
    Log.flush(loop);
  }

  private boolean isWorthWaiting() {
    var outcome = new Outcome<Boolean>(settings.giveUpAt());
    loop.post(() -> {
      isExiting = true;
      // Another hook may be waiting for a marked release, and end at its interim response.
      boolean isWaiting =
          areAwaited()
              || open.keySet().stream().anyMatch(one -> one.isEarly && now() < one.giveUpAt);
      if (!isWaiting) {
        unconfirmed.keySet().forEach(EarlyReleases::warnAtExit);
      }
      outcome.settle(isWaiting, null);
    });
    return outcome.await();
  }

  private static void warnAtExit(Call release) {
    Log.write(
        Level.WARNING,
        "The lock "
            + Json.write(release.name)
            + " may stay held until its TTL ends: the JVM exits before its release is confirmed");
  }
}
