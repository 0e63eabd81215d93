package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Keeps the waits in order that a lock's full queue has no room for, and retries only the oldest,
 * as docs/internals/clients.md describes. It runs on the event loop.
 *
 * <pre>
 * "queue_full" ─► pause ─► a round of one wait ─ all accepted ─► a round of twice as many ─► …
 *                   ▲────────── any rejected ◄───────────────────────┘     no wait left ─► ended
 * </pre>
 */
final class LongQueues {
  private final class LocalQueue {
    final String name;
    final NavigableSet<Acquiring<?>> waits =
        new TreeSet<>(Comparator.comparingLong(wait -> wait.sequence));

    /** The waits of the open round that have had no response. */
    final Set<Acquiring<?>> round = new HashSet<>();

    /** The last "queue_full", which a wait gets if its time ends here. */
    HoldfastException rejection;

    /** Whether there was a rejection since the last round began. */
    boolean isFull;

    int roundSize;
    long pauseMs = Limits.QUEUE_PAUSE_MIN_MS;

    /** Null while a round is open. */
    EventLoop.Timer nextRound;

    LocalQueue(String name) {
      this.name = name;
    }

    void add(Acquiring<?> wait) {
      waits.add(wait);
      wait.holdUntilItsEnd(rejection);
    }

    void advance() {
      if (round.isEmpty() && waits.isEmpty()) {
        loop.cancel(nextRound);
        byName.remove(name, this);
      } else if (round.isEmpty() && nextRound == null) {
        long delayMs = 0;
        if (isFull) {
          delayMs = ThreadLocalRandom.current().nextLong(pauseMs / 2, pauseMs + 1);
          pauseMs = Math.min(2 * pauseMs, Limits.QUEUE_PAUSE_MAX_MS);
        }
        nextRound = loop.after(delayMs, this::sendRound);
      }
    }

    void sendRound() {
      nextRound = null;
      roundSize = isFull ? 1 : Math.min(2 * roundSize, Limits.QUEUE_LENGTH_MAX);
      isFull = false;
      while (round.size() < roundSize && !waits.isEmpty()) {
        round.add(waits.first());
        waits.pollFirst().send();
      }
    }
  }

  private final EventLoop loop;
  private final Map<String, LocalQueue> byName = new HashMap<>();

  LongQueues(EventLoop loop) {
    this.loop = loop;
  }

  /** Returns whether the wait may be sent now. If not, it joins the local queue of its lock. */
  boolean admits(Acquiring<?> wait) {
    LocalQueue queue = byName.get(wait.name());
    if (queue != null) {
      queue.add(wait);
    }
    return queue == null;
  }

  void rejected(Acquiring<?> wait, HoldfastException queueFull) {
    LocalQueue queue = byName.computeIfAbsent(wait.name(), LocalQueue::new);
    queue.rejection = queueFull;
    queue.isFull = true;
    queue.round.remove(wait);
    queue.add(wait);
    queue.advance();
  }

  /** The service has queued or granted the wait, or else its attempt has ended. */
  void remove(Acquiring<?> wait, boolean isAccepted) {
    LocalQueue queue = byName.get(wait.name());
    if (queue != null) {
      if (queue.round.remove(wait) && isAccepted) {
        queue.pauseMs = Limits.QUEUE_PAUSE_MIN_MS;
      }
      queue.waits.remove(wait);
      queue.advance();
    }
  }

  void recovered() {
    new HashSet<>(byName.values()).forEach(LocalQueue::advance);
  }
}
