package dev.holdfast;

import dev.holdfast.internal.HttpResponse;

/** What a server says about its cluster. {@code restore} is 0 at first, and rises with each one. */
record ClusterReport(String id, boolean isEmbedded, long restore) {
  static ClusterReport of(Message pong) {
    return new ClusterReport(
        pong.string("cluster"), pong.string("storage").equals("embedded"), pong.number("restore"));
  }

  static ClusterReport of(HttpResponse response) {
    String restore = response.header("holdfast-restore");
    return new ClusterReport(
        response.header("holdfast-cluster"),
        response.header("holdfast-storage").equals("embedded"),
        restore.matches("[0-9]{1,16}") ? Long.parseLong(restore) : 0);
  }
}
