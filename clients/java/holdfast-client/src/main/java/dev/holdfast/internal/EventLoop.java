package dev.holdfast.internal;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.ArrayDeque;
import java.util.Comparator;
import java.util.Deque;
import java.util.NavigableSet;
import java.util.Queue;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;

/**
 * The thread that owns a client's state. It never blocks on I/O or runs the application's code.
 *
 * <p>Callers share no mutex with it. A virtual thread that is next in line for a mutex may get no
 * carrier while the application is busy, and would then hold up every renewal.
 *
 * <p>An OutOfMemoryError can end any task halfway. The loop then runs nothing else until its owner
 * has restored a consistent state, and retries that for as long as it fails.
 *
 * <p>The thread runs only while there are tasks or timers. Only {@link #post} and {@link #fail} are
 * thread-safe.
 */
public final class EventLoop {
  /** Not final, so that a test can age the clock. */
  private static volatile long originNanos = System.nanoTime();

  /** A task that runs at a time of {@link #now}. */
  public record Timer(long at, long sequence, Runnable task) {}

  private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
  private final NavigableSet<Timer> timers =
      new TreeSet<>(Comparator.comparingLong(Timer::at).thenComparingLong(Timer::sequence));
  private final AtomicBoolean isRunning = new AtomicBoolean();
  private final Deque<Runnable> repairs = new ArrayDeque<>();
  private final Consumer<Throwable> recovery;
  private volatile Throwable failure;
  private volatile Thread parked;
  private long sequence;

  /** {@code recovery} runs on the loop after a failure, and must call {@link #repair}. */
  public EventLoop(Consumer<Throwable> recovery) {
    this.recovery = recovery;
  }

  /** Returns the milliseconds of a monotonic clock, which are never negative. */
  public static long now() {
    return (System.nanoTime() - originNanos) / 1_000_000;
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

  /** Posts a task with a {@link #guard}. */
  public void post(Runnable task, Runnable repair) {
    post(() -> guard(task, repair));
  }

  /** Runs the task now. If it throws, {@code repair} runs during the recovery. */
  public void guard(Runnable task, Runnable repair) {
    repairs.push(repair);
    task.run();
    repairs.pop();
  }

  /** Runs the repairs of the tasks that have failed. */
  public void repair() {
    while (!repairs.isEmpty()) {
      Runnable next = repairs.pop();
      try {
        next.run();
      } catch (OutOfMemoryError e) {
        // Any other error would only happen again.
        repairs.push(next);
        throw e;
      }
    }
  }

  /** Asks for a recovery. It allocates nothing, so it works while the heap is full. */
  public void fail(Throwable error) {
    failure = error;
    LockSupport.unpark(parked);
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
    boolean mustPause = false;
    boolean isOwner = true;
    while (true) {
      // Even a first call of a method can need memory, so everything is inside the try block.
      try {
        if (mustPause) {
          mustPause = false;
          LockSupport.parkNanos(Limits.RECOVERY_PAUSE_MS * 1_000_000);
        }
        if (!isOwner && (tasks.isEmpty() || isRunning.getAndSet(true))) {
          return;
        }
        isOwner = true;
        Throwable error = failure;
        if (error != null) {
          failure = null;
          recovery.accept(error);
        } else if (!tasks.isEmpty() || !timers.isEmpty()) {
          turn();
        } else {
          isRunning.set(false);
          isOwner = false;
        }
      } catch (Throwable e) {
        failure = e;
        mustPause = true;
      }
    }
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
      if (tasks.isEmpty() && failure == null && !Thread.interrupted()) {
        LockSupport.parkNanos(MILLISECONDS.toNanos(timers.first().at() - now()));
      }
      parked = null;
    }
  }
}
