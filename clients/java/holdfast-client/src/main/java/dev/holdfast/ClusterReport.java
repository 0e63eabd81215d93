package dev.holdfast;

/** What a server says about its cluster. {@code restore} is 0 at first, and rises with each one. */
record ClusterReport(String id, boolean isEmbedded, long restore) {
  static ClusterReport of(Message pong) {
    return new ClusterReport(
        pong.string("cluster"), pong.string("storage").equals("embedded"), pong.number("restore"));
  }
}
