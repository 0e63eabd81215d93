package dev.holdfast.internal;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.lang.System.Logger.Level;
import java.util.Comparator;
import java.util.NavigableSet;
import java.util.Queue;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;

/**
 * The thread that owns a client's state. It never blocks on I/O or runs the application's code.
 *
 * <p>Callers share no mutex with it. A virtual thread that is next in line for a mutex may get no
 * carrier while the application is busy, and would then hold up every renewal.
 *
 * <p>The thread runs only while there are tasks or timers. Only {@link #post} is thread-safe.
 */
public final class EventLoop {
  private static final long ORIGIN_NANOS = System.nanoTime();

  /** A task that runs at a time of {@link #now}. */
  public record Timer(long at, long sequence, Runnable task) {}

  private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
  private final NavigableSet<Timer> timers =
      new TreeSet<>(Comparator.comparingLong(Timer::at).thenComparingLong(Timer::sequence));
  private final AtomicBoolean isRunning = new AtomicBoolean();
  private volatile Thread parked;
  private long sequence;

  /** Returns the milliseconds of a monotonic clock, which are never negative. */
  public static long now() {
    return (System.nanoTime() - ORIGIN_NANOS) / 1_000_000;
  }

  public void post(Runnable task) {
    tasks.add(task);
    if (isRunning.get() || isRunning.getAndSet(true)) {
      LockSupport.unpark(parked);
      return;
    }
    try {
      Daemons.newThread("loop", this::run).start();
    } catch (OutOfMemoryError noThread) {
      tasks.remove(task);
      isRunning.set(false);
      throw noThread;
    }
  }

  public Timer after(long delayMs, Runnable task) {
    var timer = new Timer(now() + delayMs, sequence++, task);
    timers.add(timer);
    return timer;
  }

  /** Does nothing if the timer is null or has fired. */
  public void cancel(Timer timer) {
    if (timer != null) {
      timers.remove(timer);
    }
  }

  public void cancelAll() {
    timers.clear();
  }

  private void run() {
    do {
      while (!tasks.isEmpty() || !timers.isEmpty()) {
        try {
          turn();
        } catch (RuntimeException | Error e) {
          // The other locks still need their renewals and deadlines.
          Log.write(Level.ERROR, "A task of the Holdfast client failed", e);
        }
      }
      isRunning.set(false);
    } while (!tasks.isEmpty() && !isRunning.getAndSet(true));
  }

  /** Due timers come first, so that an acquire never overtakes the release of an ended lease. */
  private void turn() {
    boolean hasTask = !tasks.isEmpty();
    long now = now();
    while (!timers.isEmpty() && timers.first().at() <= now) {
      timers.pollFirst().task().run();
    }
    if (hasTask) {
      tasks.remove().run();
    } else if (!timers.isEmpty()) {
      parked = Thread.currentThread();
      if (tasks.isEmpty() && !Thread.interrupted()) {
        LockSupport.parkNanos(MILLISECONDS.toNanos(timers.first().at() - now()));
      }
      parked = null;
    }
  }
}
