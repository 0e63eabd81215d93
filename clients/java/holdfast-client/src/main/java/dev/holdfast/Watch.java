package dev.holdfast;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedTransferQueue;

/** The state of a lock now and after each change. A slow reader gets only the newest state. */
public final class Watch implements AutoCloseable {
  final Call call;

  private final Keeper keeper;

  /** 0 if the watch outlasts any outage. */
  private final long timeoutMs;

  /** The newest state, or the exception that ended the watch. */
  private final BlockingQueue<Object> newest = new LinkedTransferQueue<>();

  // These belong to the event loop.
  private boolean hasEnded;
  private EventLoop.Timer nextCheck;
  private Call check;

  /** False while the call of an older watch of the name serves this one too. */
  boolean needsCall = true;

  Watch(Keeper keeper, String name, long timeoutMs) {
    this.keeper = keeper;
    this.timeoutMs = timeoutMs;
    call = new Call("watch", name, "", Limits.FOREVER_MS);
    call.handler = (response, error) -> end(error);
  }

  /** Waits for the next state. Once the watch or its client is closed, it throws "closed". */
  public LockState next() {
    return next(Duration.ofMillis(Limits.FOREVER_MS)).orElseThrow();
  }

  /** Like {@link #next()}, but returns nothing if no state arrives in time. */
  public Optional<LockState> next(Duration timeout) {
    try {
      Object item = newest.poll(MILLISECONDS.convert(timeout), MILLISECONDS);
      if (item instanceof HoldfastException error) {
        newest.add(error);
        throw error.forCaller();
      }
      return Optional.ofNullable((Message) item).map(LockState::of);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw HoldfastException.interrupted();
    }
  }

  @Override
  public void close() {
    keeper.connection.loop.post(
        () -> end(new HoldfastException("closed", "The watch was closed", false, null)));
  }

  void end(HoldfastException error) {
    if (!hasEnded) {
      put(error);
      hasEnded = true;
      stopCheck();
      keeper.watches.remove(this);
    }
  }

  /**
   * With a timeout, the watch reads its lock while it gets no events, because an outage is as
   * silent as an unchanged lock.
   */
  void restartCheck() {
    if (timeoutMs > 0) {
      guard(() -> {
        stopCheck();
        long pauseMs = timeoutMs / Limits.WATCH_CHECK_DIVISOR;
        nextCheck = keeper.connection.loop.after(pauseMs, () -> guard(this::read));
      });
    }
  }

  /** A watch whose check has failed halfway could go stale unnoticed, so it ends. */
  private void guard(Runnable step) {
    keeper.connection.guard(call, step);
  }

  private void stopCheck() {
    keeper.connection.loop.cancel(nextCheck);
    if (check != null) {
      keeper.connection.forget(check);
    }
  }

  void read() {
    stopCheck();
    check = new Call("get", call.name, "", timeoutMs);
    check.handler = this::checked;
    keeper.connection.submit(check);
  }

  private void checked(Message state, HoldfastException error) {
    if (error == null) {
      keeper.watches.read(call.name, state);
    } else if (error.isRetryable()) {
      String message = "The watch of " + Json.write(call.name) + " may be out of date: ";
      end(new UnavailableException(message + error.getMessage(), error));
    } else {
      end(error);
    }
  }

  /** Replaces what the reader has not taken yet. */
  void put(Object item) {
    newest.clear();
    newest.add(item);
  }
}
