package dev.holdfast;

import java.time.Duration;

/**
 * Fills its heap again and again while it holds a lock. The Java suite under test/conformance runs
 * it with a small heap against a real server.
 */
public final class StarvedApplication {
  private static Object[] ballast;

  private StarvedApplication() {}

  public static void main(String[] args) throws Exception {
    try (var client = Holdfast.connect(args[0])) {
      var lock = client.lock("starved").ttl(Duration.ofMinutes(10)).acquire();
      var lost = lock.lost();
      Thread.sleep(1);
      for (int i = 0; i < 3; i++) {
        fillHeap();
        // Several ticks of the client find no memory.
        Thread.sleep(300);
        ballast = null;
        client.lock("starved-too").waitUpTo(Duration.ofMinutes(1)).acquire().close();
      }
      // Together, these futures would not fit into the heap.
      for (int i = 0; i < 1_000_000; i++) {
        var _ = lock.lost();
      }
      System.out.println("held " + client.verify("starved", lock.fencingToken()));
      client.forceRelease("starved", "test");
      System.out.println("lost " + (lost.get() != null));
    }
  }

  private static void fillHeap() {
    for (int length = 1 << 16; length > 0; length /= 4) {
      try {
        while (true) {
          var next = new Object[length];
          next[0] = ballast;
          ballast = next;
        }
      } catch (OutOfMemoryError e) {
        // Smaller arrays still fit.
      }
    }
  }
}
