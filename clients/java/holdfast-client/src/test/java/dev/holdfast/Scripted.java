package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;

/** A client, its scripted server, and callers on other threads. */
abstract class Scripted {
  static final Duration HOUR = Duration.ofHours(1);
  static final long HOUR_MS = HOUR.toMillis();

  final ScriptedServer server = new ScriptedServer();
  Holdfast client = Holdfast.builder(server.url()).timeout(Duration.ofSeconds(50)).connect();

  /** A call that runs on its own thread. */
  record Caller<T>(Thread thread, Future<T> future) {
    T result() throws Exception {
      // A lock is in use while the thread that acquired it lives.
      thread.join();
      return future.get();
    }

    HoldfastException error() {
      return (HoldfastException) assertThrows(ExecutionException.class, future::get).getCause();
    }
  }

  static <T> Caller<T> call(Callable<T> action) {
    var task = new FutureTask<>(action);
    var thread = new Thread(task);
    thread.start();
    return new Caller<>(thread, task);
  }

  static Caller<Object> run(Runnable action) {
    return call(Executors.callable(action));
  }

  /** Grants the one acquire that the action sends. */
  <T> T granted(long expiresInMs, Callable<T> action) throws Exception {
    var caller = call(action);
    server.next("acquire").grant(expiresInMs);
    return caller.result();
  }

  HeldLock hold(long expiresInMs) throws Exception {
    return granted(expiresInMs, client.lock("a")::acquire);
  }

  /** Makes a round trip, after which the client has also read all earlier responses. */
  void assertNothingElseIsSent() throws Exception {
    var reading = call(() -> client.get("other"));
    server.next("get").respond(200);
    reading.result();
  }

  @AfterEach
  void stop() throws InterruptedException {
    client.closeLeavingLocks(Duration.ZERO);
    server.close();
  }
}
