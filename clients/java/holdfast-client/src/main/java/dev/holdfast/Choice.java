package dev.holdfast;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.Limits;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Predicate;

/**
 * The choice among the links that a search has opened.
 *
 * @param links at least one, in the order of the client's URLs
 * @param leftAt when the client left each server that recently could not serve
 */
record Choice(List<Link> links, Map<Endpoint, Long> leftAt) {
  /**
   * Returns until when to wait for the other servers. {@code voters} is the number of URLs while
   * the cluster is unknown, and otherwise 0.
   */
  long dueAt(int voters) {
    long firstAt = earliestOf(links);
    long dueAt = firstAt + Limits.HEAD_START_MS;
    if (!welcome().isEmpty()) {
      dueAt = Math.min(dueAt, earliestOf(welcome()) + Limits.NEARNESS_MS);
    }
    long votes = votesFor(commonestCluster());
    return 2 * votes <= voters ? Math.max(dueAt, firstAt + Limits.VOTE_MS) : dueAt;
  }

  /** A tie goes to the earliest URL, so that clients agree. */
  ClusterReport commonestCluster() {
    ClusterReport commonest = links.get(0).cluster;
    for (Link link : links) {
      if (votesFor(link.cluster) > votesFor(commonest)) {
        commonest = link.cluster;
      }
    }
    return commonest;
  }

  /** Draws one of the nearest servers, unless {@code preferred}, which may be null, is one. */
  Link pick(Endpoint preferred) {
    if (welcome().isEmpty()) {
      return Collections.min(links, Comparator.comparing(link -> leftAt.get(link.endpoint)));
    }
    List<Link> near = nearest();
    return near.stream()
        .filter(link -> link.endpoint.equals(preferred))
        .findAny()
        .orElseGet(() -> near.get(ThreadLocalRandom.current().nextInt(near.size())));
  }

  /** Returns the least loaded of the near servers that are acceptable, or null. */
  Link lightest(Predicate<Link> isAcceptable) {
    return nearest().stream()
        .filter(isAcceptable)
        .min(Comparator.comparingLong(link -> link.load))
        .orElse(null);
  }

  private List<Link> nearest() {
    List<Link> welcome = welcome();
    return welcome.stream()
        .filter(link -> link.openedAt <= earliestOf(welcome) + Limits.NEARNESS_MS)
        .toList();
  }

  private List<Link> welcome() {
    return links.stream().filter(link -> !leftAt.containsKey(link.endpoint)).toList();
  }

  private long votesFor(ClusterReport cluster) {
    return links.stream().filter(link -> link.cluster.id().equals(cluster.id())).count();
  }

  private static long earliestOf(List<Link> links) {
    return links.stream().mapToLong(link -> link.openedAt).min().orElseThrow();
  }
}
