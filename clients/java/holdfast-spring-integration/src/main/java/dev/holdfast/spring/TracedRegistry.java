package dev.holdfast.spring;

import dev.holdfast.SpanScope;
import java.time.Duration;
import java.util.concurrent.TimeoutException;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.integration.util.CheckedCallable;
import org.springframework.integration.util.CheckedRunnable;

/** Makes a lock's span the parent of the spans that start inside executeLocked. */
abstract class TracedRegistry implements LockRegistry<DistributedLock> {
  /** Makes the span of the current thread's lock current. */
  abstract SpanScope makeCurrent(Object key);

  @Override
  public <E extends Throwable> void executeLocked(Object lockKey, CheckedRunnable<E> runnable)
      throws E, InterruptedException {
    LockRegistry.super.executeLocked(lockKey, traced(lockKey, callableOf(runnable)));
  }

  @Override
  public <T, E extends Throwable> T executeLocked(Object lockKey, CheckedCallable<T, E> callable)
      throws E, InterruptedException {
    return LockRegistry.super.executeLocked(lockKey, traced(lockKey, callable));
  }

  @Override
  public <E extends Throwable> void executeLocked(
      Object lockKey, Duration wait, CheckedRunnable<E> runnable)
      throws E, InterruptedException, TimeoutException {
    LockRegistry.super.executeLocked(lockKey, wait, traced(lockKey, callableOf(runnable)));
  }

  @Override
  public <T, E extends Throwable> T executeLocked(
      Object lockKey, Duration wait, CheckedCallable<T, E> callable)
      throws E, InterruptedException, TimeoutException {
    return LockRegistry.super.executeLocked(lockKey, wait, traced(lockKey, callable));
  }

  private <T, E extends Throwable> CheckedCallable<T, E> traced(
      Object key, CheckedCallable<T, E> callable) {
    return () -> {
      try (var scope = makeCurrent(key)) {
        return callable.call();
      }
    };
  }

  private static <E extends Throwable> CheckedCallable<Void, E> callableOf(
      CheckedRunnable<E> runnable) {
    return () -> {
      runnable.run();
      return null;
    };
  }
}
