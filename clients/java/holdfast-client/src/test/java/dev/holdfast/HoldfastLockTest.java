package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.HashSet;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** The contract of java.util.concurrent.locks.Lock, and what a loss adds to it. */
class HoldfastLockTest extends Scripted {
  private final HoldfastLock lock = client.lock("a").asLock();

  /** Locks on the test's thread, and returns the request that was granted. */
  private ScriptedServer.Request enter(HoldfastLock which) throws Exception {
    var granting =
        call(() -> {
          var acquire = server.next("acquire");
          acquire.grant(HOUR_MS);
          return acquire;
        });
    which.lock();
    return granting.result();
  }

  @Test
  void aThreadEntersAgainWithoutARequestAndOthersStayOut() throws Exception {
    enter(lock);
    assertTrue(client.lock("a").shared().asLock().tryLock());
    assertEquals(2, lock.getHoldCount());
    assertEquals(0, call(lock::getHoldCount).result());
    lock.unlock();
    assertEquals(1, lock.getHoldCount());
    lock.held().assertHeld();
    call(() -> assertThrows(IllegalMonitorStateException.class, lock::unlock)).result();
    var other = call(() -> lock.tryLock(-1, TimeUnit.SECONDS));
    server.next("acquire").reject(409, "lock_held");
    assertFalse(other.result());
  }

  @Test
  void theLocksOfOneClientAndNameAreEqual() {
    assertTrue(new HashSet<>(List.of(lock)).contains(client.lock("a").ttl(HOUR).asLock()));
    assertNotEquals(lock, client.lock("b").asLock());
    try (var other = Holdfast.connect(server.url())) {
      assertNotEquals(lock, other.lock("a").asLock());
    }
  }

  @Test
  void aSharedHoldDoesNotCoverAnExclusiveOne() throws Exception {
    enter(client.lock("a").shared().asLock());
    assertEquals("mode_conflict", assertThrows(HoldfastException.class, lock::lock).code());
  }

  @Test
  void aLostLockIsAcquiredAnewOnlyAfterItsLastUnlock() throws Exception {
    var acquire = enter(lock);
    lock.lock();
    acquire.send(acquire.lossEvent());
    lock.held().lost().get();
    for (int holds = 2; holds > 0; holds--) {
      assertThrows(LockLostException.class, lock::tryLock);
      assertThrows(LockLostException.class, lock::unlock);
    }
    assertFalse(lock.isLockedByCurrentThread());
    server.next("release").respond(204);
    enter(lock);
    lock.held().assertHeld();
  }

  @Test
  void anInterruptEndsOnlyAnInterruptibleWait() throws Exception {
    var caller =
        call(() -> {
          assertThrows(InterruptedException.class, lock::lockInterruptibly);
          assertFalse(Thread.interrupted());
          lock.lock();
          return Thread.interrupted();
        });
    for (int i = 0; i < 2; i++) {
      var acquire = server.next("acquire");
      caller.thread().interrupt();
      var release = server.next("release");
      assertEquals(acquire.token(), release.token());
      release.respond(204);
    }
    server.next("acquire").grant(HOUR_MS);
    assertTrue(caller.result());
  }
}
