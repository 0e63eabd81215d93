package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.Map;

/**
 * Keeps a client with one cluster, because another would grant the same locks again.
 *
 * <pre>
 * unknown ─ first link ─► known ─ only other clusters respond for a long time ─► unknown
 * pinned: known from the start, and for good
 * </pre>
 *
 * An older server reports no cluster. It is accepted, so that rolling upgrades work. The methods
 * run on the event loop.
 */
final class Cluster {
  /** Empty while it is unknown. Any thread may read it. */
  volatile String id;

  private final boolean isPinned;
  private final Map<Endpoint, String> lastWarnings = new HashMap<>();
  private long missingSince = Call.NEVER;

  Cluster(String pinnedId) {
    id = pinnedId;
    isPinned = !pinnedId.isEmpty();
  }

  /** Warns and returns an error if the server has reported another cluster, or else null. */
  HoldfastException mismatch(Endpoint endpoint, String reported) {
    if (reported.isEmpty() && isPinned) {
      warnOnce(endpoint, " does not report its cluster, so the cluster id can't be checked");
    }
    if (reported.isEmpty() || id.isEmpty() || reported.equals(id)) {
      return null;
    }
    String problem = " leads to cluster " + reported + ", not to cluster " + id;
    warnOnce(endpoint, problem + ". The client skips this address.");
    return new UnavailableException(endpoint + problem, null);
  }

  /** Records a response from a server that belongs to the cluster, or may belong to it. */
  void found() {
    missingSince = Call.NEVER;
  }

  /** Records a round that found only other clusters. Returns whether to start over. */
  boolean missed() {
    missingSince = Math.min(missingSince, now());
    if (isPinned || now() - missingSince < Limits.START_OVER_MS) {
      return false;
    }
    Log.write(
        Level.WARNING,
        "No address has led to cluster "
            + id
            + " for "
            + Limits.START_OVER_MS / 1_000
            + " s. The client gives up its locks and starts over.");
    return true;
  }

  void forget() {
    id = "";
    found();
  }

  private void warnOnce(Endpoint endpoint, String problem) {
    if (!problem.equals(lastWarnings.put(endpoint, problem))) {
      Log.write(Level.WARNING, endpoint + problem);
    }
  }
}
