package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;
import static java.util.stream.Collectors.joining;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * Keeps a client with one cluster, and with its newest restore, because any other would grant the
 * same locks again.
 *
 * <pre>
 * unknown ─ first link ─► known ─ searches find only another for a long time ─► that one is known
 * pinned: known from the start, and for good
 * </pre>
 *
 * A server that has lost its settings forms an embedded cluster of its own. So the client joins an
 * embedded cluster only if all its addresses lead there, and never after a cluster on etcd. The
 * methods run on the event loop.
 */
final class Cluster {
  /** Empty while it is unknown. */
  String id;

  /** The highest restore that an address has reported for the cluster. */
  private long restore;

  private final boolean isPinned;
  private final List<Endpoint> endpoints;
  private final Map<Endpoint, ClusterReport> latestReports = new HashMap<>();
  private final Map<Endpoint, String> lastWarnings = new HashMap<>();
  private boolean isOnEtcd;

  /** The cluster to start over with, or null if the current round of a search has found none. */
  private ClusterReport successor;

  /** For how long searches have found only other clusters, counted up to {@link #missedAt}. */
  private long missingMs;

  /** {@link Call#NEVER} while that time does not run. */
  private long missedAt = Call.NEVER;

  Cluster(String pinnedId, List<Endpoint> endpoints) {
    id = pinnedId;
    isPinned = !pinnedId.isEmpty();
    this.endpoints = endpoints;
  }

  /** Records a server's report. Returns why the client must not use that server, or null. */
  HoldfastException check(Endpoint endpoint, ClusterReport report) {
    latestReports.put(endpoint, report);
    if (id.isEmpty()) {
      if (!isEligible(report)) {
        return doubtAbout(report, null);
      } else if (!report.isEmbedded()) {
        // The dialer holds a vote among the servers on etcd.
        return null;
      }
      join(report);
    }
    if (report.id().equals(id)) {
      isOnEtcd = !report.isEmbedded();
      restore = Math.max(restore, report.restore());
    } else if (!isPinned && isEligible(report)) {
      successor = report;
    }
    return mismatch(endpoint, report);
  }

  /** Warns and returns an error if the report is not that of the known cluster, or else null. */
  HoldfastException mismatch(Endpoint endpoint, ClusterReport report) {
    String problem;
    if (!report.id().equals(id)) {
      problem = " leads to cluster " + report.id() + ", not to cluster " + id;
    } else if (isReplaced(report)) {
      problem = " leads to an older copy of cluster " + id + ", which a restore has replaced";
    } else {
      return null;
    }
    if (!problem.equals(lastWarnings.put(endpoint, problem))) {
      Log.write(Level.WARNING, endpoint + problem + ". The client skips this address.");
    }
    return new UnavailableException(endpoint + problem, null);
  }

  boolean isReplaced(ClusterReport report) {
    return report.restore() < restore;
  }

  void join(ClusterReport chosen) {
    isOnEtcd = !chosen.isEmbedded();
    restore =
        latestReports.values().stream()
            .filter(report -> report.id().equals(chosen.id()))
            .mapToLong(ClusterReport::restore)
            .reduce(chosen.restore(), Math::max);
    id = chosen.id();
  }

  /** Warns of the addresses that responded before the cluster was known, and lead elsewhere. */
  void warnOfOthers() {
    latestReports.forEach(this::mismatch);
  }

  /** Returns what keeps the client from connecting, given that one attempt has failed like this. */
  HoldfastException explain(HoldfastException failure) {
    return latestReports.values().stream()
        .filter(report -> id.isEmpty() && !isEligible(report))
        .findAny()
        .map(report -> doubtAbout(report, failure))
        .orElse(failure);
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
    if (next == null || !isEligible(next)) {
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
    join(next);
    found();
    return true;
  }

  private boolean isEligible(ClusterReport report) {
    return !report.isEmbedded()
        || (!isOnEtcd && endpoints.stream().allMatch(one -> idAt(one).equals(report.id())));
  }

  /** Empty if the address has not responded. */
  private String idAt(Endpoint endpoint) {
    ClusterReport report = latestReports.get(endpoint);
    return report == null ? "" : report.id();
  }

  private HoldfastException doubtAbout(ClusterReport embedded, HoldfastException cause) {
    String others =
        endpoints.stream()
            .filter(one -> !idAt(one).equals(embedded.id()))
            .map(one -> one + (idAt(one).isEmpty() ? ": no response" : ": cluster " + idAt(one)))
            .collect(joining(", "));
    return new UnavailableException(
        "Not all addresses lead to the embedded cluster %s (%s), so it may be a stray server. "
                .formatted(embedded.id(), others)
            + "Correct the addresses, or set clusterId",
        cause);
  }
}
