package dev.holdfast;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.EventLoop;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

/** Interrupts, and application code that blocks. */
class ThreadsTest extends Scripted {
  @Test
  void anInterruptThatCrossesTheGrantLeavesNothingHeld() throws Exception {
    for (int i = 0; i < 100; i++) {
      var caller = run(() -> client.lock("a").acquire().close());
      var acquire = server.next("acquire");
      acquire.grant(HOUR_MS);
      LockSupport.parkNanos(i * 5_000L);
      caller.thread().interrupt();
      var release = server.next("release");
      assertEquals(acquire.token(), release.token());
      release.respond(204);
    }
  }

  @Test
  void anInterruptedGroupReleasesItsLockAndItsWait() throws Exception {
    var caller =
        call(() -> {
          var error =
              assertThrows(HoldfastException.class, client.lockAll(List.of("b", "a"))::elect);
          return error.code() + " " + Thread.interrupted();
        });
    var held = server.next("acquire");
    held.grant(HOUR_MS);
    var awaited = server.next("acquire");
    while (caller.thread().isAlive()) {
      caller.thread().interrupt();
    }
    assertEquals("cancelled true", caller.result());
    var withdrawal = server.next("release");
    assertEquals(awaited.token(), withdrawal.token());
    assertFalse(withdrawal.message().has("sentOnce"));
    assertEquals(held.token(), server.next("release").token());
  }

  @Test
  void anInterruptedThreadReleasesDespiteASecondInterrupt() throws Exception {
    var lock = hold(HOUR_MS);
    var caller =
        call(() -> {
          Thread.currentThread().interrupt();
          lock.release();
          return Thread.interrupted();
        });
    var release = server.next("release");
    caller.thread().interrupt();
    assertThrows(TimeoutException.class, () -> caller.future().get(100, MILLISECONDS));
    release.respond(204);
    assertTrue(caller.result());
    assertFalse(lock.lost().isDone());
  }

  @Test
  void aSharedRequestReleasesEachCallersOwnPermit() throws Exception {
    var request = client.lock("a").semaphore(2);
    var first = granted(HOUR_MS, request::acquire);
    var second = granted(HOUR_MS, request::acquire);
    run(first::close);
    assertEquals(first.lockToken(), server.next("release").token());
    second.assertHeld();
  }

  @Test
  void aBlockedCallbackDelaysNeitherAnotherCallbackNorTheClient() throws Exception {
    var caller = call(client.lock("a")::acquire);
    var acquire = server.next("acquire");
    acquire.grant(HOUR_MS);
    var entered = new CountDownLatch(2);
    var unblock = new Semaphore(0);
    for (int i = 0; i < 2; i++) {
      var _ =
          caller
              .result()
              .lost()
              .thenRun(() -> {
                entered.countDown();
                unblock.acquireUninterruptibly();
              });
    }
    acquire.send(acquire.lossEvent());
    entered.await();
    hold(HOUR_MS).assertHeld();
    unblock.release(2);
  }

  @Test
  void aTokenFunctionMayFailOrHang() throws Exception {
    var calls = new AtomicInteger();
    Callable<String> token =
        () ->
            switch (calls.incrementAndGet()) {
              case 1 -> throw new IOException("no token");
              case 2 -> new CompletableFuture<String>().get();
              default -> "token";
            };
    client = Holdfast.builder(server.url()).token(token).connect();
    granted(HOUR_MS, client.lock("a")::elect).assertHeld();
  }

  @Test
  void closeLeavesALockOfItsOwnThreadThatWasNeverChecked() throws Exception {
    var granting =
        call(() -> {
          server.next("acquire").grant(HOUR_MS);
          return null;
        });
    var lock = client.lock("a").acquire();
    granting.result();
    long startedAt = EventLoop.now();
    client.close();
    assertTrue(EventLoop.now() - startedAt >= 2_000);
    server.next("renew").grant(HOUR_MS);
    var keeping = run(() -> lock.keep(HOUR));
    server.next("renew").grant(HOUR_MS);
    keeping.result();
  }

  /**
   * A virtual thread is pinned if it holds a monitor, or waits in any other way than by parking.
   */
  @Test
  void callersParkWithoutAMonitor() throws Exception {
    var lock = hold(HOUR_MS);
    var watch = client.watch("a");
    for (var caller :
        List.of(
            call(client.lock("b")::elect),
            run(lock::close),
            call(watch::next),
            call(() -> client.get("a")))) {
      while (LockSupport.getBlocker(caller.thread()) == null) {
        Thread.sleep(5);
      }
      long[] ids = {caller.thread().threadId()};
      assertEquals(
          0,
          ManagementFactory.getThreadMXBean()
              .getThreadInfo(ids, true, false)[0]
              .getLockedMonitors()
              .length);
    }
  }
}
