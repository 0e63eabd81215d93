package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

/** The event loop stalls or fails. StarvedApplication fills a real heap. */
class FailingThreadTest extends Scripted {
  private static void runOutOfMemory() {
    throw new OutOfMemoryError("simulated");
  }

  @Test
  void timeoutsDoNotNeedTheLoop() throws Exception {
    client = Holdfast.builder(server.url()).timeout(Duration.ofMillis(200)).connect();
    var lock = granted(HOUR_MS, client.lock("a")::elect);
    var stall = new Semaphore(0);
    client.connection.loop.post(stall::acquireUninterruptibly);
    var closing = run(() -> client.closeLeavingLocks(Duration.ZERO));
    for (var caller :
        List.of(call(client.lock("b")::acquire), call(lock::detach), run(lock::release))) {
      assertInstanceOf(UnavailableException.class, caller.error());
    }
    closing.result();
    stall.release();
  }

  @Test
  void aGrantIsReleasedIfItsCallerLeftWhileTheLoopStalled() throws Exception {
    var caller = call(client.lock("a")::elect);
    var acquire = server.next("acquire");
    var stall = new Semaphore(0);
    client.connection.loop.post(stall::acquireUninterruptibly);
    acquire.grant(HOUR_MS);
    Thread.sleep(100);
    caller.thread().interrupt();
    assertEquals("cancelled", caller.error().code());
    stall.release();
    assertEquals(acquire.token(), server.next("release").token());
  }

  @Test
  void aJobStartsOnlyOnceTheExitWouldWaitForIt() throws Exception {
    var lease = granted(HOUR_MS, () -> client.tryLease("a", HOUR).orElseThrow());
    var stall = new Semaphore(0);
    client.connection.loop.post(stall::acquireUninterruptibly);
    var job = run(lease::expectRelease);
    job.thread().join(200);
    boolean hasStarted = job.future().isDone();
    stall.release();
    job.result();
    assertFalse(hasStarted);
  }

  @Test
  void locksAndWaitsGoOnOverANewLink() throws Exception {
    var lock = hold(HOUR_MS);
    var waiting = call(client.lock("b")::elect);
    var first = server.next("acquire");
    client.connection.loop.post(FailingThreadTest::runOutOfMemory);
    for (int i = 0; i < 2; i++) {
      var request = server.next();
      assertEquals(
          request.op().equals("renew") ? lock.lockToken() : first.token(), request.token());
      request.grant(HOUR_MS);
    }
    waiting.result().assertHeld();
    lock.assertHeld();
  }

  @Test
  void aCallWhoseHandlerFailsEndsBeforeItsTimeout() throws Exception {
    var caller =
        call(() ->
            client.connection.query(
                new Call("get", "a", "", HOUR_MS),
                response -> {
                  runOutOfMemory();
                  return response;
                }));
    server.next("get").respond(200);
    assertInstanceOf(UnavailableException.class, caller.error());
  }

  @Test
  void aLossIsSignalledEvenIfTheRecoveryKeepsFailing() throws Exception {
    var lock = hold(3_000);
    var isFull = new AtomicBoolean(true);
    Runnable task =
        () -> {
          if (isFull.get()) {
            runOutOfMemory();
          }
        };
    client.connection.loop.post(task, task);
    assertEquals("expired", lock.lost().get().reason());
    isFull.set(false);
    assertThrows(LockLostException.class, lock::release);
  }
}
