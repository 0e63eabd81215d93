package dev.holdfast.internal;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.lang.System.Logger.Level;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Writes to the logger "dev.holdfast" on a thread of its own, because a handler may block. Its
 * queue has a mutex, so callers' threads log through the {@link EventLoop}.
 */
public final class Log {
  private static final String NAME = "dev.holdfast";
  private static final AtomicLong DROPPED = new AtomicLong();
  private static final Executor WRITER =
      new ThreadPoolExecutor(
          0,
          1,
          Limits.THREAD_IDLE_MS,
          MILLISECONDS,
          new LinkedBlockingQueue<>(Limits.LOG_QUEUE_MAX),
          task -> Daemons.newThread("log", task),
          (task, executor) -> DROPPED.incrementAndGet());

  private Log() {}

  /** Loads the classes that report an error. */
  public static void initialize() {
    var _ = Daemons.POOL;
    var _ = Level.ERROR;
  }

  public static void write(Level level, String message) {
    write(level, message, null);
  }

  public static void write(Level level, String message, Throwable thrown) {
    WRITER.execute(() -> {
      Loggers.log(NAME, level, message, thrown);
      long dropped = DROPPED.getAndSet(0);
      if (dropped > 0) {
        Loggers.log(
            NAME, Level.WARNING, dropped + " messages were dropped: the log is too slow", null);
      }
    });
  }

  /** Waits a short time for earlier messages to be written. */
  public static void flush(EventLoop loop) {
    var written = new CountDownLatch(1);
    loop.post(() -> WRITER.execute(written::countDown));
    boolean wasInterrupted = Thread.interrupted();
    try {
      written.await(Limits.LOG_FLUSH_MS, MILLISECONDS);
    } catch (InterruptedException e) {
      wasInterrupted = true;
    }
    if (wasInterrupted) {
      Thread.currentThread().interrupt();
    }
  }
}
