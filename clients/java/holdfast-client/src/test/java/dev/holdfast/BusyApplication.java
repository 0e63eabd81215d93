package dev.holdfast;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.logging.Level;
import java.util.logging.Logger;

/**
 * The checks that need a JVM of their own: its common pool and its log handler are blocked, and a
 * job ends during its shutdown. The Java suite under test/conformance runs it against a real
 * server.
 */
public final class BusyApplication {
  private static final Logger LOGGER = Logger.getLogger("dev.holdfast");
  private static final Semaphore NEVER = new Semaphore(0);

  private BusyApplication() {}

  public static void main(String[] args) throws Exception {
    for (int i = 0; i < ForkJoinPool.getCommonPoolParallelism(); i++) {
      ForkJoinPool.commonPool().execute(NEVER::acquireUninterruptibly);
    }
    try (var client = Holdfast.connect(args[0]);
        var watch = client.watch("busy")) {
      client.lock("busy").acquire();
      watch.next();
    }
    while (Thread.getAllStackTraces().keySet().stream()
        .anyMatch(thread -> thread.getName().startsWith("holdfast-"))) {
      Thread.sleep(20);
    }
    System.out.println("no thread is left");

    // The client logs its failed token function. It is never closed, and the JVM exits all the
    // same.
    CountDownLatch logged = blockLog();
    var calls = new AtomicInteger();
    Callable<String> token =
        () -> {
          if (calls.getAndIncrement() == 0) {
            throw new IOException("no token yet");
          }
          return "";
        };
    var client = Holdfast.builder(args[0]).token(token).connect();
    var lock = client.lock("busy").ttl(Duration.ofSeconds(3)).elect();
    logged.await();
    Thread.sleep(3_100);
    var reason = lock.lost().thenApplyAsync(LockLostException::reason);
    client.forceRelease("busy", "test");
    System.out.println(reason.get());

    var job = client.lock("busy").ttl(Duration.ofHours(1)).acquire();
    Runnable finish =
        () -> {
          LockSupport.parkNanos(300_000_000);
          job.release();
          System.out.println("released during shutdown");
        };
    Runtime.getRuntime().addShutdownHook(new Thread(finish));
  }

  private static CountDownLatch blockLog() {
    var logged = new CountDownLatch(1);
    LOGGER.setLevel(Level.ALL);
    LOGGER.setFilter(message -> {
      logged.countDown();
      NEVER.acquireUninterruptibly();
      return false;
    });
    return logged;
  }
}
