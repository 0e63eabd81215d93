package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;

/**
 * Limits the acquires that new sessions have in flight, as docs/internals/clients.md describes. A
 * session's first acquires cost the service three commits each. It runs on the event loop.
 */
final class NewSessions {
  /** The state of one session. */
  static final class Progress {
    private final Set<Acquiring<?>> waiting = new LinkedHashSet<>();
    private int inFlight;
    private int responsesLeft = Limits.NEW_SESSION_ACQUIRES;
  }

  private final EventLoop loop;

  /** The acquires that count against the limits, each with the timer that ends that. */
  private final Map<Acquiring<?>, EventLoop.Timer> inFlight = new HashMap<>();

  /** The sessions whose acquires may be waiting only for the limit of the client, in turn. */
  private final Set<Progress> ready = new LinkedHashSet<>();

  NewSessions(EventLoop loop) {
    this.loop = loop;
  }

  /** Sends the acquire now, or when it is its turn. */
  void submit(Acquiring<?> acquire, Progress session) {
    if (session.responsesLeft == 0 && session.waiting.isEmpty()) {
      acquire.send();
    } else {
      acquire.hold();
      session.waiting.add(acquire);
      advance(session);
    }
  }

  /** The acquire has had its first response, or has ended or taken too long without one. */
  void remove(Acquiring<?> acquire, Progress session, boolean hasResponse) {
    session.waiting.remove(acquire);
    EventLoop.Timer timer = inFlight.remove(acquire);
    if (timer != null) {
      loop.cancel(timer);
      session.inFlight--;
    }
    if (hasResponse && session.responsesLeft > 0) {
      session.responsesLeft--;
    }
    if (!session.waiting.isEmpty() || !ready.isEmpty()) {
      // Not at once, because the current task may be about to end the waiting acquires too.
      Runnable task = () -> advance(session);
      loop.post(task, task);
    }
  }

  private void advance(Progress changed) {
    while (changed.responsesLeft == 0 && !changed.waiting.isEmpty()) {
      takeFirst(changed).send();
    }
    ready.add(changed);
    while (!ready.isEmpty() && inFlight.size() < Limits.NEW_SESSIONS_ACQUIRES_MAX) {
      Progress session = ready.iterator().next();
      if (session.waiting.isEmpty() || session.inFlight >= Limits.NEW_SESSION_ACQUIRES) {
        ready.remove(session);
      } else {
        Acquiring<?> acquire = takeFirst(session);
        Runnable stopCounting = () -> remove(acquire, session, false);
        inFlight.put(acquire, loop.after(Limits.NEW_SESSION_PATIENCE_MS, stopCounting));
        session.inFlight++;
        acquire.send();
      }
    }
  }

  private static Acquiring<?> takeFirst(Progress session) {
    Acquiring<?> first = session.waiting.iterator().next();
    session.waiting.remove(first);
    return first;
  }
}
