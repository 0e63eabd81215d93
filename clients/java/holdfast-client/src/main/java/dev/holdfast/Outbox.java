package dev.holdfast;

import dev.holdfast.internal.Limits;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;

/**
 * The requests of a link that are not written yet. It belongs to the link's writer.
 *
 * <p>Upkeep keeps or frees what the client already has. It goes first, and in frames of its own,
 * because an overloaded server makes frames with new work wait. Requests for one lock stay in
 * order.
 */
final class Outbox {
  /** Gives a request an identity, because all pings are equal. */
  private static final class Work {
    final Map<String, Object> request;

    Work(Map<String, Object> request) {
      this.request = request;
    }
  }

  private static final Set<String> UPKEEP =
      Set.of("renew", "adopt", "release", "downgrade", "session.keepalive", "session.end");

  private final List<Map<String, Object>> upkeep = new ArrayList<>();
  private final Set<Work> work = new LinkedHashSet<>();
  private final Map<Object, Queue<Work>> workBySubject = new HashMap<>();

  /** The requests whose order is decided. */
  private final Queue<Map<String, Object>> next = new ArrayDeque<>();

  /** The ids must rise, except for those of pings. */
  void add(Map<String, Object> request) {
    if (isUpkeep(request)) {
      upkeep.add(request);
    } else {
      var added = new Work(request);
      work.add(added);
      workBySubject.computeIfAbsent(subjectOf(request), key -> new ArrayDeque<>(1)).add(added);
    }
  }

  boolean isEmpty() {
    return next.isEmpty() && upkeep.isEmpty() && work.isEmpty();
  }

  /** The outbox must not be empty. */
  List<Map<String, Object>> takeFrame() {
    if (next.isEmpty()) {
      advanceUpkeep();
      for (int i = 0; i < Limits.FRAME_REQUESTS_MAX && !work.isEmpty(); i++) {
        next.add(takeWork(subjectOf(work.iterator().next().request)));
      }
    }
    List<Map<String, Object>> frame = new ArrayList<>();
    boolean isUpkeep = isUpkeep(next.element());
    while (frame.size() < Limits.FRAME_REQUESTS_MAX
        && !next.isEmpty()
        && isUpkeep(next.element()) == isUpkeep) {
      frame.add(next.remove());
    }
    return frame;
  }

  /** Takes along the earlier work on the same locks. */
  private void advanceUpkeep() {
    if (upkeep.isEmpty()) {
      return;
    }
    List<Map<String, Object>> ordered = new ArrayList<>();
    Set<Object> busy = new HashSet<>();
    for (Map<String, Object> request : upkeep) {
      Object subject = subjectOf(request);
      Queue<Work> same = workBySubject.get(subject);
      while (same != null && !same.isEmpty() && idOf(same.element().request) < idOf(request)) {
        ordered.add(takeWork(subject));
        busy.add(subject);
      }
      (busy.contains(subject) ? ordered : next).add(request);
    }
    upkeep.clear();
    ordered.sort(Comparator.comparingLong(Outbox::idOf));
    next.addAll(ordered);
  }

  /** Removes the oldest work on this lock or session. */
  private Map<String, Object> takeWork(Object subject) {
    Queue<Work> same = workBySubject.get(subject);
    Work first = same.remove();
    work.remove(first);
    if (same.isEmpty()) {
      workBySubject.remove(subject);
    }
    return first.request;
  }

  private static boolean isUpkeep(Map<String, Object> request) {
    return UPKEEP.contains(request.get("op"));
  }

  private static Object subjectOf(Map<String, Object> request) {
    return request.getOrDefault("name", request.get("sessionId"));
  }

  private static long idOf(Map<String, Object> request) {
    return (Long) request.get("id");
  }
}
