package dev.holdfast;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;

/** An API key, or a function that returns the current access token. */
final class Credentials {
  final boolean canChange;
  private final Callable<String> source;

  /** Tells the reader of a 401 where the key has come from. It may be empty. */
  private final String hint;

  private final Semaphore calls = new Semaphore(Limits.TOKEN_CALLS_MAX);

  /** The function's last result, or null once a server has rejected a token. */
  private volatile String last;

  Credentials(Callable<String> source, boolean canChange) {
    this(source, canChange, "");
  }

  Credentials(Callable<String> source, boolean canChange, String hint) {
    this.source = source;
    this.hint = hint;
    this.canChange = canChange;
  }

  /** Runs the application's code, so the event loop must not call it. */
  private String key() throws InterruptedException {
    String key;
    calls.acquire();
    try {
      key = source.call();
    } catch (Exception | Error e) {
      throw new UnavailableException("The token function failed: " + e, e);
    } finally {
      calls.release();
    }
    key = Checks.key("The result of the token function", key);
    last = key;
    return key;
  }

  /** Like {@link #key}, but returns the last token if the function is slow or fails. */
  String keyForHandshake(long patienceMs) throws InterruptedException {
    String previous = last;
    if (previous == null || !canChange) {
      return key();
    }
    Future<String> asking = Daemons.POOL.submit(this::key);
    Daemons.POOL.execute(() -> supervise(asking, patienceMs));
    try {
      return asking.get(Limits.TOKEN_WAIT_MS, MILLISECONDS);
    } catch (ExecutionException | TimeoutException e) {
      return previous;
    }
  }

  /** Forgets the last token, and returns the error for the caller. */
  HoldfastException rejected(HoldfastException error) {
    last = null;
    return hint.isEmpty()
        ? error
        : new HoldfastException(error.code(), error.getMessage() + " " + hint, false, error);
  }

  /** The call may outlast its attempt, because a late result serves the next one. */
  private static void supervise(Future<String> asking, long patienceMs) {
    try {
      asking.get(patienceMs, MILLISECONDS);
    } catch (ExecutionException | TimeoutException | InterruptedException e) {
      asking.cancel(true);
      Log.write(Level.WARNING, "The token function failed, so its last token was tried: " + e);
    }
  }
}
