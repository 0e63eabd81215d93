package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

/** Which returns of a job count as a success. */
class FiringTest extends Scripted {
  private final Semaphore started = new Semaphore(0);
  private final Semaphore mayReturn = new Semaphore(0);

  private final CompletableFuture<Void> stop = new CompletableFuture<>();

  private void work() {
    started.release();
    mayReturn.acquireUninterruptibly();
  }

  private void sleepUntilInterrupted() {
    started.release();
    assertThrows(InterruptedException.class, () -> Thread.sleep(HOUR_MS));
  }

  private void grantAndStart() throws Exception {
    server.next("acquire").grant(HOUR_MS);
    started.acquire();
  }

  private void confirm(String outcome) throws Exception {
    var release = server.next("release");
    assertEquals(outcome, release.message().string("outcome"));
    release.respond(204);
  }

  @Test
  void aCloseLetsAJobFinish() throws Exception {
    Job<RuntimeException> job =
        lock -> {
          try (var scope = lock.interruptOnLoss()) {
            var ended = lock.ended();
            work();
            lock.assertHeld();
            assertFalse(ended.isDone());
          }
        };
    var firing = call(() -> client.lock("a").once("monday", job));
    grantAndStart();
    client.close(Duration.ZERO);
    mayReturn.release();
    confirm("succeeded");
    assertTrue(firing.result());
  }

  @Test
  void aLossSaysWhoseJobHasReturned() throws Exception {
    Job<RuntimeException> outer = lock -> client.lock("b").once("monday", inner -> work());
    var firing = call(() -> client.lock("a").once("monday", outer));
    server.next("acquire").grant(HOUR_MS);
    grantAndStart();
    client.closeLeavingLocks(Duration.ZERO);
    mayReturn.release();
    confirm("failed");
    confirm("failed");
    var error = (LockLostException) firing.error();
    assertFalse(error.workReturned());
    assertTrue(((LockLostException) error.getCause()).workReturned());
  }

  @Test
  void aStoppedJobFailsEveryCheckAndIsInterruptedOnce() throws Exception {
    Job<InterruptedException> job =
        lock -> {
          try (var scope = lock.interruptOnLoss()) {
            sleepUntilInterrupted();
            assertEquals("cancelled", lock.lost().join().reason());
            // This one would interrupt at once.
            try (var later = lock.interruptOnLoss()) {
              assertFalse(Thread.interrupted());
            }
            assertFalse(lock.isHeld());
            assertThrows(LockLostException.class, lock::assertHeld);
          }
        };
    var firing = call(() -> client.lock("a").once("monday", stop, job));
    grantAndStart();
    stop.complete(null);
    confirm("failed");
    assertEquals("cancelled", firing.error().code());
  }

  @Test
  void aJobThatSharesItsStopWithACampaignIsInterruptedOnce() throws Exception {
    Leader<HeldLock, RuntimeException> leader =
        _ -> client.lock("a").once("monday", stop, _ -> work());
    var campaign =
        new FutureTask<>(() -> {
          client.lock("b").campaign(stop, leader);
          return true;
        });
    var interrupts = new AtomicInteger();
    Thread stopper = Thread.currentThread();
    new Thread(campaign) {
      @Override
      public void interrupt() {
        if (Thread.currentThread().equals(stopper)) {
          interrupts.incrementAndGet();
        }
        super.interrupt();
      }
    }.start();
    server.next("acquire").grant(HOUR_MS);
    grantAndStart();
    stop.complete(null);
    mayReturn.release();
    confirm("failed");
    confirm("");
    assertTrue(campaign.get());
    assertEquals(1, interrupts.get());
  }

  @Test
  void aStopEndsAStandbyAndLeavesNoInterrupt() throws Exception {
    var standby =
        call(() -> {
          var error =
              assertThrows(
                  HoldfastException.class, () -> client.lock("a").once("monday", stop, _ -> {}));
          return error.code() + " " + Thread.interrupted();
        });
    server.next("acquire");
    stop.cancel(false);
    assertEquals("cancelled false", standby.result());
  }

  @Test
  void anInterruptThatTheJobHasHandledIsNoCancellation() throws Exception {
    Job<RuntimeException> job =
        lock -> {
          sleepUntilInterrupted();
          lock.assertHeld();
        };
    var firing = call(() -> client.lock("a").once("monday", stop, job));
    grantAndStart();
    firing.thread().interrupt();
    confirm("succeeded");
    assertTrue(firing.result());
  }

  @Test
  void aJobFailsWhileItsInterruptStatusIsSet() throws Exception {
    Job<RuntimeException> job =
        lock -> {
          work();
          assertThrows(LockLostException.class, lock::assertHeld);
        };
    var firing = call(() -> client.lock("a").once("monday", job));
    grantAndStart();
    firing.thread().interrupt();
    mayReturn.release();
    confirm("failed");
    assertEquals("cancelled", firing.error().code());
  }

  @Test
  void aCloseDoesNotWaitForTheFiringOnItsOwnThread() throws Exception {
    var inner = new CompletableFuture<HeldLock>();
    Job<RuntimeException> job =
        _ -> {
          client.close(HOUR);
          inner.complete(client.lock("b").acquire());
          inner.join().assertHeld();
        };
    var firing = call(() -> client.lock("a").once("monday", job));
    server.next("acquire").grant(HOUR_MS);
    server.next("acquire").grant(HOUR_MS);
    confirm("succeeded");
    assertTrue(firing.result());
    assertEquals("closed", inner.join().lost().join().reason());
    var releasing = run(inner.join()::release);
    confirm("");
    assertEquals("lock_lost", releasing.error().code());
  }

  @Test
  void aJobFailsIfTheLossOfALeadershipAroundItInterruptsIt() throws Exception {
    Leader<HeldLock, RuntimeException> leader =
        leadership -> client.lock("a").once("monday", lock -> sleepUntilInterrupted());
    call(() -> assertThrows(HoldfastException.class, () -> client.lock("b").campaign(leader)));
    var election = server.next("acquire");
    election.grant(HOUR_MS);
    grantAndStart();
    election.send(election.lossEvent());
    confirm("failed");
  }

  @Test
  void aCampaignStillSeesInterruptsAfterAFiring() throws Exception {
    Leader<HeldLock, RuntimeException> leader =
        leadership -> {
          client.lock("a").once("monday", lock -> {});
          sleepUntilInterrupted();
          leadership.ended().join();
        };
    var campaign =
        call(() -> {
          client.lock("b").campaign(leader);
          return true;
        });
    server.next("acquire").grant(HOUR_MS);
    server.next("acquire").grant(HOUR_MS);
    confirm("succeeded");
    started.acquire();
    campaign.thread().interrupt();
    confirm("");
    assertTrue(campaign.result());
  }

  @Test
  void aSuccessIsRetriedAfterACloseThatLeavesItsLocks() throws Exception {
    var firing = call(() -> client.lock("a").once("monday", lock -> {}));
    server.next("acquire").grant(HOUR_MS);
    server.next("release");
    client.closeLeavingLocks(Duration.ZERO);
    confirm("succeeded");
    assertTrue(firing.result());
  }

  @Test
  void aSuccessThatIsNotRecordedIsNeverReleasedAsAnythingElse() throws Exception {
    var firing = call(() -> client.lock("a").once("monday", lock -> {}));
    server.next("acquire").grant(HOUR_MS);
    server.next("release").reject(500, "internal");
    assertEquals("not_recorded", firing.error().code());
    confirm("succeeded");
    assertNothingElseIsSent();
  }
}
