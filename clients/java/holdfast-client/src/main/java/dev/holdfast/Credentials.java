package dev.holdfast;

import dev.holdfast.internal.Limits;
import java.util.concurrent.Callable;
import java.util.concurrent.Semaphore;

/** An API key, or a function that returns the current access token. */
final class Credentials {
  final boolean canChange;
  private final Callable<String> source;
  private final Semaphore calls = new Semaphore(Limits.TOKEN_CALLS_MAX);

  Credentials(Callable<String> source, boolean canChange) {
    this.source = source;
    this.canChange = canChange;
  }

  /** Runs the application's code, so the event loop must not call it. */
  String key() throws InterruptedException {
    String key;
    calls.acquire();
    try {
      key = source.call();
    } catch (Exception | Error e) {
      throw new UnavailableException("The token function failed: " + e, e);
    } finally {
      calls.release();
    }
    return Checks.key("The result of the token function", key);
  }
}
