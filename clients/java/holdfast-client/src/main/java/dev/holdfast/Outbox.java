package dev.holdfast;

import dev.holdfast.internal.Limits;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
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
  private static final Set<String> UPKEEP =
      Set.of("renew", "release", "downgrade", "session.keepalive", "session.end");

  private final List<Map<String, Object>> upkeep = new ArrayList<>();
  private final Queue<Map<String, Object>> work = new ArrayDeque<>();

  /** The requests whose order is decided. */
  private final Queue<Map<String, Object>> next = new ArrayDeque<>();

  /** The ids must rise, except for those of pings. */
  void add(Map<String, Object> request) {
    (isUpkeep(request) ? upkeep : work).add(request);
  }

  boolean isEmpty() {
    return next.isEmpty() && upkeep.isEmpty() && work.isEmpty();
  }

  /** The outbox must not be empty. */
  List<Map<String, Object>> takeFrame() {
    if (next.isEmpty()) {
      advanceUpkeep();
      for (int i = 0; i < Limits.FRAME_REQUESTS_MAX && !work.isEmpty(); i++) {
        next.add(work.remove());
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
    Map<Object, Long> lastIds = new HashMap<>();
    upkeep.forEach(request -> lastIds.put(subjectOf(request), idOf(request)));
    List<Map<String, Object>> ordered = new ArrayList<>();
    for (int left = work.size(); left > 0; left--) {
      Map<String, Object> request = work.remove();
      (idOf(request) < lastIds.getOrDefault(subjectOf(request), 0L) ? ordered : work).add(request);
    }
    Set<Object> busy = new HashSet<>();
    ordered.forEach(request -> busy.add(subjectOf(request)));
    upkeep.forEach(request -> (busy.contains(subjectOf(request)) ? ordered : next).add(request));
    upkeep.clear();
    ordered.sort(Comparator.comparingLong(Outbox::idOf));
    next.addAll(ordered);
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
