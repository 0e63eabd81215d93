package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Changes of a TTL, and campaigns. */
class HoldingTest extends Scripted {
  @Test
  void anOlderRenewalCannotUndoAShorterTtl() throws Exception {
    var lock = hold(6_000);
    var automatic = server.next("renew");
    var caller = run(() -> lock.renew(Duration.ofMinutes(1)));
    var change = server.next("renew");
    change.send("[" + change.grantOf(60_000) + "," + automatic.grantOf(HOUR_MS) + "]");
    caller.result();
    // The loop has read both responses when it runs this.
    assertEquals(60_000, lock.detach().ttlMs);
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void theHoldersRenewalsDoNotHoldUpTheAutomaticOnes(boolean areRejected) throws Exception {
    var lock = hold(6_000);
    run(() -> {
      while (lock.isHeld()) {
        assertThrows(HoldfastException.class, () -> lock.renew(Map.of("step", 2)));
      }
    });
    var request = server.next("renew");
    for (; request.message().has("metadata"); request = server.next("renew")) {
      if (areRejected) {
        request.reject(403, "forbidden");
      }
    }
    request.grant(HOUR_MS);
    while (lock.remaining().toMinutes() == 0) {
      lock.assertHeld();
      Thread.sleep(1);
    }
  }

  @Test
  void anOpenChangeLimitsAnAutomaticRenewal() throws Exception {
    var lock = hold(HOUR_MS);
    run(() -> lock.renew(Duration.ofMinutes(10)));
    // A new link resends the change, and then renews all locks.
    server.next("renew").socket().close();
    assertTrue(server.next("renew").message().has("ttlMs"));
    server.next("renew").grant(HOUR_MS);
    hold(HOUR_MS);
    assertEquals(9, lock.remaining().toMinutes());
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aLossDoesNotEraseAnEarlierInterrupt(boolean isCleanupInterruptible) throws Exception {
    var steps = new Semaphore(0);
    Leader<HeldLock, RuntimeException> leader =
        leadership -> {
          try {
            steps.release();
            Thread.sleep(HOUR_MS);
          } finally {
            steps.release();
            if (isCleanupInterruptible) {
              Thread.sleep(HOUR_MS);
            }
            while (!Thread.currentThread().isInterrupted()) {
              LockSupport.park();
            }
          }
        };
    var caller =
        call(() -> {
          assertThrows(InterruptedException.class, () -> client.lock("a").campaign(leader));
          return Thread.interrupted();
        });
    var acquire = server.next("acquire");
    acquire.grant(HOUR_MS);
    steps.acquire();
    caller.thread().interrupt();
    steps.acquire();
    acquire.send(acquire.lossEvent());
    server.next("release").respond(204);
    assertEquals(false, caller.result());
  }

  @Test
  void aLeaderThatRestoresTheInterruptOfALossCampaignsAgain() throws Exception {
    Leader<HeldLock, RuntimeException> leader =
        leadership -> {
          try {
            Thread.sleep(HOUR_MS);
          } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw e;
          }
        };
    call(() -> assertThrows(HoldfastException.class, () -> client.lock("a").campaign(leader)));
    var acquire = server.next("acquire");
    acquire.grant(HOUR_MS);
    acquire.send(acquire.lossEvent());
    server.next("release").respond(204);
    server.next("acquire");
  }

  @Test
  void aGroupCampaignsAgainIfItLosesALockBeforeItLeads() throws Exception {
    var caller =
        call(() -> {
          client.lockAll(List.of("a", "b")).campaign(Held::assertHeld);
          return true;
        });
    for (boolean isLost : new boolean[] {true, false}) {
      var first = server.next("acquire");
      first.grant(HOUR_MS);
      var second = server.next("acquire");
      if (isLost) {
        first.send(first.lossEvent());
      }
      second.grant(HOUR_MS);
      server.next("release").respond(204);
      server.next("release").respond(204);
    }
    assertTrue(caller.result());
  }

  @Test
  void aLossInterruptsTheLeaderAndAnyOtherInterruptEndsTheCampaign() throws Exception {
    var leading = new Semaphore(0);
    Leader<HeldLock, RuntimeException> leader =
        leadership -> {
          leading.release();
          Thread.sleep(HOUR_MS);
        };
    var caller =
        call(() ->
            assertThrows(InterruptedException.class, () -> client.lock("a").campaign(leader)));
    var first = server.next("acquire");
    first.grant(HOUR_MS);
    leading.acquire();
    first.send(first.lossEvent());
    server.next("release").respond(204);
    server.next("acquire").grant(HOUR_MS);
    leading.acquire();
    caller.thread().interrupt();
    server.next("release").respond(204);
    caller.result();
  }
}
