package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;

/**
 * Logs the errors in the client's threads. An OutOfMemoryError is logged once such errors have
 * stopped: a first log message initializes many classes, and one that finds the heap full stays
 * unusable for the whole application.
 */
final class FailureLog {
  private final EventLoop loop;
  private EventLoop.Timer timer;
  private Throwable unlogged;
  private long count;
  private long quietUntil;

  FailureLog(EventLoop loop) {
    this.loop = loop;
  }

  void report(Throwable error) {
    unlogged = error;
    count++;
    loop.cancel(timer);
    if (error instanceof OutOfMemoryError || now() < quietUntil) {
      timer = loop.after(Limits.FAILURE_LOG_MS, this::flush);
    } else {
      flush();
    }
  }

  void flush() {
    if (unlogged != null) {
      Log.write(
          Level.ERROR,
          "The Holdfast client reconnects after " + count + " error(s) in its threads",
          unlogged);
      unlogged = null;
      count = 0;
      quietUntil = now() + Limits.FAILURE_LOG_MS;
    }
  }
}
