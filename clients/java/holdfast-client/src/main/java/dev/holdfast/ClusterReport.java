package dev.holdfast;

/** What a server says about its cluster. An older server leaves one field or both empty. */
record ClusterReport(String id, String storage) {
  /**
   * A client never starts over with a cluster of a lower rank: a server with embedded shards at the
   * address of a cluster on etcd has only lost its settings. An older server could be either.
   */
  int rank() {
    return switch (storage) {
      case "embedded" -> -1;
      case "etcd" -> 1;
      default -> 0;
    };
  }
}
