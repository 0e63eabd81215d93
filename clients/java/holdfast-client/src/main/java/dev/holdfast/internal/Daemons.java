package dev.holdfast.internal;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.concurrent.ExecutorService;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.locks.LockSupport;

/** The client's threads. None keeps the JVM alive, and all go on working during its shutdown. */
public final class Daemons {
  /** Gives each task a thread at once, so a task that blocks delays no other. */
  public static final ExecutorService POOL =
      new ThreadPoolExecutor(
          0,
          Integer.MAX_VALUE,
          Limits.THREAD_IDLE_MS,
          MILLISECONDS,
          new SynchronousQueue<>(),
          task -> newThread("task", task));

  private static final class Daemon extends Thread {
    Daemon(String role, Runnable task) {
      // Inheriting thread-local values would run the application's code, and keep its objects
      // alive.
      super(null, task, "holdfast-" + role, 0, false);
    }
  }

  private Daemons() {}

  public static boolean isCurrentThread() {
    return Thread.currentThread() instanceof Daemon;
  }

  /** Runs the task in the pool, and again for as long as it runs out of memory. */
  public static void runDespiteFullHeap(Runnable task) {
    POOL.execute(() -> {
      for (boolean mustPause = false; ; mustPause = true) {
        try {
          if (mustPause) {
            LockSupport.parkNanos(Limits.RECOVERY_PAUSE_MS * 1_000_000);
          }
          task.run();
          return;
        } catch (OutOfMemoryError e) {
          // Logging would need memory too.
        }
      }
    });
  }

  public static Thread newThread(String role, Runnable task) {
    var thread = new Daemon(role, task);
    thread.setDaemon(true);
    return thread;
  }
}
