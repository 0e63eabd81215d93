package dev.holdfast;

import java.util.HashMap;
import java.util.Map;
import java.util.NavigableSet;
import java.util.TreeSet;

/** Orders items by a time each, on any one clock. Every method takes O(log n). */
final class Timetable<T> {
  private record Entry<T>(long time, long sequence, T item) implements Comparable<Entry<T>> {
    @Override
    public int compareTo(Entry<T> other) {
      int order = Long.compare(time, other.time);
      return order == 0 ? Long.compare(sequence, other.sequence) : order;
    }
  }

  private final Map<T, Entry<T>> byItem = new HashMap<>();
  private final NavigableSet<Entry<T>> byTime = new TreeSet<>();
  private long lastSequence;

  /** Replaces the item's time, if it has one. */
  void put(T item, long time) {
    var entry = new Entry<>(time, ++lastSequence, item);
    remove(item);
    byItem.put(item, entry);
    byTime.add(entry);
  }

  void remove(T item) {
    Entry<T> entry = byItem.remove(item);
    if (entry != null) {
      byTime.remove(entry);
    }
  }

  /** Returns {@link Call#NEVER} if there is no item. */
  long firstTime() {
    return byTime.isEmpty() ? Call.NEVER : byTime.first().time();
  }

  /** Removes and returns the first item, or returns null if its time has not come. */
  T takeDue(long now) {
    if (firstTime() > now) {
      return null;
    }
    T item = byTime.pollFirst().item();
    byItem.remove(item);
    return item;
  }
}
