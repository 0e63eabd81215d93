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
 * unknown ─ first link ─► known ─ searches find only another for a long time ─► that one is known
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
  private int rank;

  /** The cluster to start over with, or null if the current round of a search has found none. */
  private ClusterReport successor;

  /** For how long searches have found only other clusters, counted up to {@link #missedAt}. */
  private long missingMs;

  /** {@link Call#NEVER} while that time does not run. */
  private long missedAt = Call.NEVER;

  Cluster(String pinnedId) {
    id = pinnedId;
    isPinned = !pinnedId.isEmpty();
  }

  /** Warns and returns an error if the server has reported another cluster, or else null. */
  HoldfastException mismatch(Endpoint endpoint, ClusterReport report) {
    String reported = report.id();
    if (reported.equals(id) && !report.storage().isEmpty()) {
      rank = report.rank();
    }
    if (reported.isEmpty() && isPinned) {
      warnOnce(endpoint, " does not report its cluster, so the cluster id can't be checked");
    }
    if (reported.isEmpty() || id.isEmpty() || reported.equals(id)) {
      return null;
    }
    if (!isPinned && report.rank() >= rank) {
      successor = report;
    }
    String problem = " leads to cluster " + reported + ", not to cluster " + id;
    warnOnce(endpoint, problem + ". The client skips this address.");
    return new UnavailableException(endpoint + problem, null);
  }

  /** Records a response from a server that belongs to the cluster, or may belong to it. */
  void found() {
    pause();
    missingMs = 0;
  }

  /** Records that the client stops searching. The time until its next miss won't count. */
  void pause() {
    if (missedAt != Call.NEVER) {
      // Rounds are never further apart, unless this process was paused.
      missingMs += Math.min(now() - missedAt, Limits.BACKOFF_MAX_MS + Limits.SILENCE_MS);
    }
    missedAt = Call.NEVER;
    successor = null;
  }

  /** Records a round that did not find the cluster. Returns whether the client has started over. */
  boolean missed(Runnable giveUpLocks) {
    ClusterReport next = successor;
    pause();
    if (next == null) {
      return false;
    }
    missedAt = now();
    if (missingMs < Limits.START_OVER_MS) {
      return false;
    }
    Log.write(
        Level.WARNING,
        "No address has led to cluster "
            + id
            + " for "
            + Limits.START_OVER_MS / 1_000
            + " s. The client gives up its locks and starts over.");
    // In this order, no lock outlives its cluster even if the task fails halfway.
    giveUpLocks.run();
    id = next.id();
    rank = next.rank();
    found();
    return true;
  }

  private void warnOnce(Endpoint endpoint, String problem) {
    if (!problem.equals(lastWarnings.put(endpoint, problem))) {
      Log.write(Level.WARNING, endpoint + problem);
    }
  }
}
