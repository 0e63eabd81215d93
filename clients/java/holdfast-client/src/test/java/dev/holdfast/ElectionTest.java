package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** {@link Held#ended}, and the stop of a campaign. */
class ElectionTest extends Scripted {
  private final CompletableFuture<Void> stop = new CompletableFuture<>();

  /** The caller's result is whether its thread is left interrupted. */
  private Caller<Boolean> campaign(Leader<HeldLock, RuntimeException> leader) {
    return call(() -> {
      client.lock("a").campaign(stop, leader);
      return Thread.interrupted();
    });
  }

  @Test
  void aResignationRunsTheCallbacksBeforeTheRelease() throws Exception {
    var isHeldAtEnd = new CompletableFuture<Boolean>();
    var caller =
        campaign(leadership -> {
          var _ = leadership.ended().thenRun(() -> isHeldAtEnd.complete(leadership.isHeld()));
        });
    server.next("acquire").grant(HOUR_MS);
    server.next("release").respond(204);
    assertFalse(caller.result());
    assertTrue(isHeldAtEnd.get());
    assertEquals(0, stop.getNumberOfDependents());
  }

  @Test
  void aDetachEndsTheLockWithoutALoss() throws Exception {
    var lock = hold(HOUR_MS);
    var ended = lock.ended();
    assertFalse(ended.isDone());
    lock.detach();
    ended.get();
    assertFalse(lock.lost().isDone());
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aCancelledLeaderKeepsItsLockUntilItReturns(boolean isInterrupt) throws Exception {
    var elected = new CompletableFuture<HeldLock>();
    var endOfWork = new Semaphore(0);
    var caller =
        campaign(leadership -> {
          elected.complete(leadership);
          endOfWork.acquireUninterruptibly();
        });
    server.next("acquire").grant(HOUR_MS);
    var ended = elected.get().ended();
    if (isInterrupt) {
      caller.thread().interrupt();
    } else {
      stop.complete(null);
    }
    ended.get();
    assertNothingElseIsSent();
    assertTrue(elected.get().isHeld());
    endOfWork.release();
    server.next("release").respond(204);
    assertEquals(isInterrupt, caller.result());
  }

  @Test
  void aStoppedFollowerWithdrawsItsWait() throws Exception {
    var caller = campaign(Held::assertHeld);
    server.next("acquire");
    stop.cancel(false);
    server.next("release").respond(204);
    assertFalse(caller.result());
  }
}
