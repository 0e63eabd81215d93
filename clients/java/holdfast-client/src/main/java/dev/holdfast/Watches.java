package dev.holdfast;

import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * The service keeps one watch per name and socket, whose events serve all watches of the name.
 *
 * <p>Each watch sends a request, so that its first state is current. Only the oldest one's call
 * stays open after that, for new links to send again.
 */
final class Watches {
  /** The watches of one name. */
  private static final class Subscription {
    final Set<Watch> all = new LinkedHashSet<>();
    final Set<Watch> withoutState = new LinkedHashSet<>();

    /** The newest state, or null. */
    Message state;

    /** The link that was current when that state arrived. */
    Link link;

    /** Whether the next state is the response to a request, and so may be no change. */
    boolean isStateRequested;

    Call oldestCall() {
      return all.iterator().next().call;
    }
  }

  private static final List<String> VOLATILE_FIELDS =
      List.of("id", "status", "event", "revision", "ageMs", "expiresInMs");

  private final Connection connection;
  private final Map<String, Subscription> byName = new HashMap<>();
  private boolean isRestartDue;

  Watches(Connection connection) {
    this.connection = connection;
  }

  void add(Watch watch) {
    Subscription named = byName.computeIfAbsent(watch.call.name, name -> new Subscription());
    named.all.add(watch);
    named.withoutState.add(watch);
    watch.call.accepted =
        () -> {
          named.isStateRequested = named.link == connection.link();
          if (watch.call != named.oldestCall()) {
            connection.forget(watch.call);
            watch.needsCall = false;
          }
        };
    watch.restartCheck();
    connection.submit(watch.call);
  }

  /** Takes a state that a watch of the name has read. */
  void read(String name, Message state) {
    Subscription named = byName.get(name);
    // The first event of a watch request may still be due.
    boolean wasRequested = named.isStateRequested;
    named.isStateRequested = true;
    changed(named, state);
    named.isStateRequested = wasRequested;
  }

  void remove(Watch watch) {
    String name = watch.call.name;
    connection.forget(watch.call);
    Subscription named = byName.computeIfAbsent(name, key -> new Subscription());
    named.all.remove(watch);
    named.withoutState.remove(watch);
    if (named.all.isEmpty()) {
      byName.remove(name);
      connection.sendOnCurrentLink(new Call("unwatch", name, "", 0));
    } else if (watch.needsCall && !connection.isClosed()) {
      // It was the oldest, or its request may have replaced the others' without taking effect.
      named.all.iterator().next().needsCall = true;
      connection.submit(named.oldestCall(), 1);
    }
  }

  void endAll(HoldfastException error) {
    List.copyOf(byName.values()).forEach(named -> end(named, error));
  }

  /** The revisions of two clusters can't be compared. */
  void startedOver() {
    byName.values().forEach(named -> named.state = null);
  }

  /** Passes on the changes that a new link may miss before it has the watch. */
  void lateEvent(Message event) {
    Subscription named = byName.get(event.string("name"));
    if (named != null
        && event.string("event").equals("changed")
        && named.oldestCall().isUnconfirmed()) {
      changed(named, event);
    }
  }

  void event(Message event) {
    Subscription named = byName.get(event.string("name"));
    if (named != null && event.string("event").equals("changed")) {
      changed(named, event);
    } else if (named != null && event.has("code")) {
      end(named, event.toException());
    } else if (event.has("code") && !event.has("name")) {
      // A watch that was in place has failed, and the service does not say which.
      Log.write(
          Level.WARNING,
          "Holdfast reported an error without a request: " + event.toException().getMessage());
      if (!isRestartDue) {
        connection.loop.after(Limits.RETRY_MIN_MS, this::restartAll);
        isRestartDue = true;
      }
    }
  }

  private void restartAll() {
    isRestartDue = false;
    byName.values().forEach(named -> connection.submit(named.oldestCall()));
  }

  private static void end(Subscription named, HoldfastException error) {
    List.copyOf(named.all).forEach(watch -> watch.end(error));
  }

  private void changed(Subscription named, Message state) {
    named.all.forEach(Watch::restartCheck);
    Message last = named.state;
    // After a reconnect the state arrives again, perhaps from a server that is slightly behind.
    boolean isBehind = last != null && state.number("revision") < last.number("revision");
    boolean isRepeated =
        last != null && named.isStateRequested && contentOf(state).equals(contentOf(last));
    Message newest = isBehind ? last : state;
    (isBehind || isRepeated ? named.withoutState : named.all).forEach(watch -> watch.put(newest));
    // Clearing a set takes as long as it was ever large.
    named.withoutState.removeIf(watch -> true);
    named.state = newest;
    named.link = connection.link();
    named.isStateRequested = false;
  }

  /** Leaves out what differs between two reads of an unchanged lock. */
  private static Map<String, Object> contentOf(Message state) {
    Map<String, Object> content = new HashMap<>(state.fields());
    VOLATILE_FIELDS.forEach(content::remove);
    content.replace("delayEndsInMs", true);
    content.put("holders", state.list("holders").stream().map(Watches::contentOf).toList());
    return content;
  }
}
