package dev.holdfast;

import dev.holdfast.internal.Limits;
import java.util.Comparator;
import java.util.NavigableSet;
import java.util.TreeSet;

/**
 * Orders tasks by time, so that a tick visits only those that are due. Unlike the loop's timers, it
 * counts the time in which the machine slept. It runs on the event loop.
 */
final class Schedule {
  /** A task that can be scheduled again and again. */
  final class Entry {
    private final Runnable task;
    private final long sequence = lastSequence++;
    private Moment at;

    /** {@code at} as a value of {@code elapsedMs}. */
    private long dueMs;

    private Entry(Runnable task) {
      this.task = task;
    }

    void set(Moment moment) {
      cancel();
      at = moment;
      dueMs = elapsedMs + moment.msAfter(readAt);
      entries.add(this);
    }

    /** Like {@link #set}, unless the last time that was set is earlier. */
    void advanceTo(Moment moment) {
      if (at.msAfter(moment) > 0) {
        set(moment);
      }
    }

    void cancel() {
      entries.remove(this);
    }
  }

  private final NavigableSet<Entry> entries =
      new TreeSet<>(
          Comparator.<Entry>comparingLong(entry -> entry.dueMs)
              .thenComparingLong(entry -> entry.sequence));

  /** Advances with the faster clock, so it can make a task seem due early, but never late. */
  private long elapsedMs;

  private Moment readAt = Moment.now();
  private long lastSequence;

  Entry entry(Runnable task) {
    return new Entry(task);
  }

  /** Runs the due tasks. Returns the time until the next one, or {@link Limits#FOREVER_MS}. */
  long run(Moment now) {
    elapsedMs -= readAt.msAfter(now);
    readAt = now;
    while (!entries.isEmpty()) {
      Entry first = entries.first();
      if (first.dueMs > elapsedMs) {
        return first.dueMs - elapsedMs;
      } else if (first.at.msAfter(now) > 0) {
        first.set(first.at);
      } else {
        first.cancel();
        first.task.run();
      }
    }
    return Limits.FOREVER_MS;
  }
}
