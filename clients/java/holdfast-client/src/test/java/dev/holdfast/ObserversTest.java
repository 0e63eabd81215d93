package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.Limits;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

/** The callers of lost() and interruptOnLoss(). */
class ObserversTest extends Scripted {
  private ScriptedServer.Request acquire;

  private HeldLock holdUntilLoss() throws Exception {
    var caller = call(client.lock("a")::acquire);
    acquire = server.next("acquire");
    acquire.grant(HOUR_MS);
    return caller.result();
  }

  private void lose() {
    acquire.send(acquire.lossEvent());
  }

  @Test
  void endingOneFutureLeavesTheOthers() throws Exception {
    var lock = holdUntilLoss();
    var kept = lock.lost();
    lock.lost().cancel(false);
    lock.lost().complete(null);
    assertFalse(kept.isDone());
    lose();
    assertEquals("forced", kept.get().reason());
  }

  @Test
  void onlyFuturesThatNobodyCanObserveAreCollected() throws Exception {
    var lock = holdUntilLoss();
    var told = new CountDownLatch(3);
    var kept = lock.lost();
    var late = lock.lost();
    var _ = lock.lost().thenRun(told::countDown);
    var _ =
        CompletableFuture.anyOf(lock.lost(), new CompletableFuture<>()).thenRun(told::countDown);
    var polled = new WeakReference<>(lock.lost());
    for (int i = 0; i < 3 * Limits.RECENT_OBSERVERS; i++) {
      assertFalse(lock.lost().isDone());
    }
    var _ = late.thenRun(told::countDown);
    late = null;
    while (!polled.refersTo(null)) {
      System.gc();
    }
    lose();
    told.await();
    assertEquals("forced", kept.get().reason());
  }

  /** Quadratic work would take far longer than the time limit of a test. */
  @Test
  void manyCallbacksDoNotSlowDownTheNext() throws Exception {
    var lock = holdUntilLoss();
    for (int i = 0; i < 300_000; i++) {
      var _ = lock.lost().thenRun(() -> {});
    }
    run(lock::release);
    server.next("release").respond(204);
  }

  @Test
  void aLossInterruptsOnlyInsideTheScope() throws Exception {
    for (int i = 0; i < 30; i++) {
      var lock = holdUntilLoss();
      var lost = lock.lost();
      try (var scope = lock.interruptOnLoss()) {
        lose();
        LockSupport.parkNanos(i * 30_000L);
      }
      // These throw if an interrupt comes late, or is left over.
      lost.get();
      Thread.sleep(1);
    }
  }

  @Test
  void aScopeEndsABlockingCallAndKeepsAnEarlierInterrupt() throws Exception {
    var lock = holdUntilLoss();
    try (var scope = lock.interruptOnLoss()) {
      lose();
      assertThrows(InterruptedException.class, () -> Thread.sleep(HOUR_MS));
    }
    try (var scope = lock.interruptOnLoss()) {
      assertTrue(Thread.currentThread().isInterrupted());
    }
    assertFalse(Thread.interrupted());
    Thread.currentThread().interrupt();
    lock.interruptOnLoss().close();
    assertTrue(Thread.interrupted());
    assertEquals(Duration.ZERO, lock.remaining());
  }
}
