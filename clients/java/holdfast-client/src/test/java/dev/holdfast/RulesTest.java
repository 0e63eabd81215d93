package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.Limits;
import java.time.Duration;
import org.junit.jupiter.api.Test;

/** The rules of all clients that the conformance suite can't provoke with a real server. */
class RulesTest extends Scripted {
  private static final Handle HANDLE = new Handle("a", "token", 7, 60_000, Limits.FOREVER_MS);

  @Test
  void theDeadlineCountsFromTheRequest() throws Exception {
    var caller = call(client.lock("a")::acquire);
    var acquire = server.next("acquire");
    Thread.sleep(500);
    acquire.grant(60_000);
    assertTrue(caller.result().remaining().toMillis() <= 59_400);
  }

  @Test
  void aGrantWhoseTimeIsOverIsReleased() throws Exception {
    var caller = call(client.lock("a")::acquire);
    var first = server.next("acquire");
    first.grant(100);
    assertEquals(first.token(), server.next("release").token());
    server.next("acquire").grant(HOUR_MS);
    assertNotEquals(first.token(), caller.result().lockToken());
  }

  @Test
  void aLossRightBehindTheGrantIsNoticedAndClosingThrows() throws Exception {
    var caller = call(client.lock("a")::acquire);
    var acquire = server.next("acquire");
    acquire.send("[" + acquire.grantOf(HOUR_MS) + "," + acquire.lossEvent() + "]");
    var lock = caller.result();
    assertEquals("forced", lock.lost().get().reason());
    var error =
        assertThrows(
            LockLostException.class,
            () -> {
              try (lock) {
                lock.assertHeld();
              }
            });
    assertInstanceOf(LockLostException.class, error.getSuppressed()[0]);
  }

  @Test
  void aRetryHasTheSameTokenAndItsRejectionReleasesIt() throws Exception {
    var caller = call(client.lock("a")::acquire);
    var first = server.next("acquire");
    first.reject(504, "outcome_unknown");
    var second = server.next("acquire");
    second.reject(409, "lock_held");
    assertEquals(first.token(), second.token());
    assertEquals(first.token(), server.next("release").token());
    assertInstanceOf(LockHeldException.class, caller.error());
  }

  @Test
  void aLongWaitIsContinuedAndThenNotSentOnce() throws Exception {
    var builder = Holdfast.builder(server.url());
    builder.continueAfterMs = 2_500;
    client = builder.connect();
    var caller = call(client.lock("a")::elect);
    var first = server.next("acquire");
    assertEquals(300_000, first.message().number("waitMs"));
    server.next("acquire").grant(HOUR_MS);
    run(caller.result()::release);
    var release = server.next("release");
    assertEquals(first.token(), release.token());
    assertFalse(release.message().has("sentOnce"));
  }

  @Test
  void aDrainingServerIsLeft() throws Exception {
    try (var next = new ScriptedServer()) {
      next.isDown = true;
      client = Holdfast.builder(server.url(), next.url()).clusterId("0123456789abcdef").connect();
      run(hold(HOUR_MS)::release);
      var release = server.next("release");
      assertTrue(release.message().flag("sentOnce"));
      next.isDown = false;
      release.reject(503, "draining");
      server.isDown = true;
      next.next("release");
    }
  }

  @Test
  void aLinkIsDroppedWhenAnotherServerReportsANewerRestore() throws Exception {
    try (var restored = new ScriptedServer()) {
      restored.isDown = true;
      restored.restore = 1L << 52;
      client =
          Holdfast.builder(server.url(), restored.url()).clusterId("0123456789abcdef").connect();
      var lock = hold(HOUR_MS);
      var reading = call(() -> client.get("a"));
      var get = server.next("get");
      restored.isDown = false;
      // No server is light enough, so only the restore can make the client change.
      get.send("{'event':'move','below':0}");
      restored.next("get").respond(200);
      reading.result();
      restored.next("renew").reject(410, "not_held");
      assertEquals("not_held", lock.lost().get().reason());
    }
  }

  @Test
  void failedRenewalsAreRetriedWithoutATtlAndBecomeTheCause() throws Exception {
    var lock = hold(5_000);
    server.next("renew").reject(500, "internal");
    assertFalse(server.next("renew").message().has("ttlMs"));
    assertEquals("internal", ((HoldfastException) lock.lost().get().getCause()).code());
  }

  @Test
  void aReleaseFindsTheLockGoneOnlyAtItsFirstTry() throws Exception {
    var once = run(hold(HOUR_MS)::close);
    server.next("release").reject(410, "not_held");
    assertInstanceOf(LockLostException.class, once.error());
    var twice = run(hold(HOUR_MS)::release);
    server.next("release").reject(504, "outcome_unknown");
    server.next("release").reject(410, "not_held");
    twice.result();
  }

  @Test
  void aReleaseWhileDisconnectedOutlastsItsTimeout() throws Exception {
    client = Holdfast.builder(server.url()).timeout(Duration.ofMillis(200)).connect();
    var lock = granted(HOUR_MS, client.lock("a")::elect);
    server.isDown = true;
    assertThrows(UnavailableException.class, lock::release);
    Thread.sleep(500);
    server.isDown = false;
    assertEquals(lock.lockToken(), server.next("release").token());
  }

  @Test
  void anAdoptionWithoutAResultReleasesOnlyItsNewToken() throws Exception {
    var adopting = call(() -> client.adopt(HANDLE));
    var first = server.next("adopt");
    first.reject(504, "outcome_unknown");
    String token = first.message().string("newLockToken");
    assertEquals(token, server.next("adopt").message().string("newLockToken"));
    adopting.thread().interrupt();
    assertEquals("cancelled", adopting.error().code());
    assertEquals(token, server.next("release").token());
  }

  @Test
  void aLeaseIsNotExtendedBeyondARenewalThatMayStillArrive() throws Exception {
    var lease = granted(HOUR_MS, () -> client.tryLease("a", HOUR).orElseThrow());
    var shorter = call(() -> lease.endIn(Duration.ofMinutes(1)));
    server.next("renew").reject(504, "outcome_unknown");
    server.next("renew").grant(60_000);
    assertTrue(shorter.result());
    assertFalse(lease.endIn(HOUR));
  }

  @Test
  void aKeepAliveDoesNotRenewALockThatWasGrantedAfterIt() throws Exception {
    var opening = call(() -> client.session(HOUR));
    server.next("session.open").grant(6_000);
    var keepAlive = server.next("session.keepalive");
    var lock = granted(60_000, opening.result().lock("a")::acquire);
    keepAlive.grant(HOUR_MS);
    // This grant is read after the response to the keep-alive.
    hold(HOUR_MS);
    assertTrue(opening.result().remaining().toMinutes() > 1);
    assertTrue(lock.remaining().toMillis() < 60_000);
  }

  @Test
  void aReleaseInASessionIsNeverGivenUp() throws Exception {
    var opening = call(() -> client.session(HOUR));
    server.next("session.open").grant(HOUR_MS);
    run(granted(HOUR_MS, opening.result().lock("a")::acquire)::close);
    server.next("release").reject(500, "internal");
    server.next("release").reject(500, "internal");
    assertFalse(server.next("release").message().has("sentOnce"));
  }

  @Test
  void watchesOfOneNameShareTheSubscription() throws Exception {
    var first = client.watch("a");
    server.next("watch");
    try (var second = client.watch("a")) {
      server.next("watch");
      first.close();
      server
          .next("watch")
          .send(
              "[{'event':'changed','name':'a','revision':5},{'event':'changed','name':'a','revision':4}]");
      assertEquals(5, second.next().revision());
      assertTrue(second.next(Duration.ofMillis(50)).isEmpty());
    }
    server.next("unwatch");
    assertEquals("closed", assertThrows(HoldfastException.class, first::next).code());
  }
}
