package dev.holdfast;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The calls of a connection, by id and by their next resend or timeout. It runs on the loop. */
final class OpenCalls {
  private final Map<Long, Call> byId = new LinkedHashMap<>();
  private final Timetable<Call> byTime = new Timetable<>();
  private final Set<Call> urgent = new HashSet<>();

  /** The waits and watches whose last copy the server has not accepted. */
  final Set<Call> unconfirmed = new LinkedHashSet<>();

  void add(Call call) {
    byId.put(call.id, call);
    resendAt(call, Call.NEVER);
    if (call.needsShortPauses()) {
      urgent.add(call);
    }
    if (!call.isHeldBack && (call.waitUntil > 0 || call.op.equals("watch"))) {
      unconfirmed.add(call);
    }
  }

  /** Returns whether the call was open. */
  boolean remove(Call call) {
    if (byId.remove(call.id) == null) {
      return false;
    }
    byTime.remove(call);
    urgent.remove(call);
    unconfirmed.remove(call);
    return true;
  }

  /** Returns null unless the id is that of an open call's last copy. */
  Call get(long id) {
    return byId.get(id);
  }

  void resendAt(Call call, long time) {
    call.resendAt = time;
    byTime.put(call, Math.min(time, call.giveUpAt));
  }

  /** Returns the calls that must now be sent again or ended, in the order of their last copies. */
  List<Call> takeDue(long now) {
    List<Call> due = new ArrayList<>();
    for (Call call = byTime.takeDue(now); call != null; call = byTime.takeDue(now)) {
      due.add(call);
    }
    due.sort(Comparator.comparingLong(call -> call.id));
    return due;
  }

  /** A tick that failed halfway may have taken calls that it then did not handle. */
  void recovered() {
    byId.values().forEach(call -> resendAt(call, call.resendAt));
  }

  /** Returns a copy, because handlers submit and forget calls. */
  List<Call> all() {
    return List.copyOf(byId.values());
  }

  boolean isEmpty() {
    return byId.isEmpty();
  }

  boolean needShortPauses() {
    return !urgent.isEmpty();
  }
}
