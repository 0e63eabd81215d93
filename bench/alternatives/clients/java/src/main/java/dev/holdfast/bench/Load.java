package dev.holdfast.bench;

import dev.holdfast.Holdfast;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Function;
import org.redisson.Redisson;
import org.redisson.config.Config;

/**
 * The Java side of the scenario clients: Load CLIENT URL CALLERS CONNECTIONS WARMUP_SECONDS
 * SECONDS. It prints how many locks the callers acquired and released, in how many seconds, and the
 * CPU seconds. Each caller is a platform thread. Both libraries use their default: a TTL of 30 s
 * that is renewed automatically.
 */
public final class Load {
  private Load() {}

  public static void main(String[] args) throws InterruptedException {
    Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
      e.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    Function<String, Runnable> library =
        args[0].equals("holdfast")
            ? withHoldfast(args[1])
            : withRedisson(args[1], Integer.parseInt(args[3]));
    var count = new LongAdder();
    var start = new CompletableFuture<Void>();
    for (int caller = 0; caller < Integer.parseInt(args[2]); caller++) {
      // Locks that the last run left behind have other names.
      Runnable acquireAndRelease = library.apply(ProcessHandle.current().pid() + "/" + caller);
      Runnable loop =
          () -> {
            start.join();
            while (true) {
              acquireAndRelease.run();
              count.increment();
            }
          };
      new Thread(loop).start();
    }
    start.complete(null);
    Thread.sleep((long) (Double.parseDouble(args[4]) * 1_000));
    System.out.println(); // The warm-up is over.
    double cpu = cpuSeconds();
    long before = count.sum();
    long startedAt = System.nanoTime();
    Thread.sleep((long) (Double.parseDouble(args[5]) * 1_000));
    long locks = count.sum() - before;
    double seconds = (System.nanoTime() - startedAt) / 1e9;
    double used = cpuSeconds() - cpu;
    System.out.println(locks + " " + seconds + " " + used);
    Runtime.getRuntime().halt(0);
  }

  private static double cpuSeconds() {
    return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos() / 1e9;
  }

  private static Function<String, Runnable> withHoldfast(String url) {
    var client = Holdfast.connect(url);
    return name -> {
      var request = client.lock(name);
      return () -> request.acquire().release();
    };
  }

  private static Function<String, Runnable> withRedisson(String url, int connections) {
    var config = new Config();
    config
        .useSingleServer()
        .setAddress(url)
        .setTimeout(10_000)
        .setConnectionPoolSize(connections)
        .setConnectionMinimumIdleSize(connections);
    var client = Redisson.create(config);
    return name -> {
      var lock = client.getLock(name);
      return () -> {
        if (!lock.tryLock()) {
          throw new IllegalStateException(name + " is held");
        }
        lock.unlock();
      };
    };
  }
}
