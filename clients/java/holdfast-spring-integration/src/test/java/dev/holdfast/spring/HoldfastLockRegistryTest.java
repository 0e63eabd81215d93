package dev.holdfast.spring;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Holdfast;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.ConcurrentModificationException;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.leader.event.OnGrantedEvent;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

/**
 * Spring's own leader election, against the real server that the Java suite in test/conformance/
 * starts.
 */
@EnabledIfEnvironmentVariable(named = "HOLDFAST_TEST_URL", matches = ".+")
class HoldfastLockRegistryTest {
  private static final Duration TWO_SECONDS = Duration.ofSeconds(2);

  private final String prefix = UUID.randomUUID() + "/";
  private final Holdfast client = Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  private final Holdfast other = Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  private final HoldfastLockRegistry registry = new HoldfastLockRegistry(client, prefix);
  private final HoldfastLockRegistry rival = new HoldfastLockRegistry(other, prefix);
  private final BlockingQueue<String> events = new LinkedBlockingQueue<>();
  private final List<LockRegistryLeaderInitiator> initiators = new ArrayList<>();
  private int counter;

  @AfterEach
  void close() {
    initiators.forEach(LockRegistryLeaderInitiator::stop);
    client.close();
    other.close();
  }

  private HoldfastLockRegistry expiring(Duration ttl) {
    return new HoldfastLockRegistry(client, prefix, lock -> lock.ttl(ttl).maxHold(Duration.ZERO));
  }

  private LockRegistryLeaderInitiator start(String id, HoldfastLockRegistry locks) {
    var initiator = new LockRegistryLeaderInitiator(locks, new DefaultCandidate(id, "leader"));
    initiator.setApplicationEventPublisher(
        event -> events.add(id + (event instanceof OnGrantedEvent ? " granted" : " revoked")));
    initiators.add(initiator);
    initiator.start();
    return initiator;
  }

  @Test
  void aLeaderThatStopsIsReplaced() throws Exception {
    var first = start("a", registry);
    assertEquals("a granted", events.take());
    var second = start("b", rival);
    Thread.sleep(1_200);
    assertEquals(List.of(), List.copyOf(events));
    first.stop();
    List<String> handover = List.of(events.take(), events.take());
    assertEquals(Set.of("a revoked", "b granted"), Set.copyOf(handover));
    second.getContext().yield();
    assertEquals(List.of("b revoked", "b granted"), List.of(events.take(), events.take()));
  }

  @Test
  void aLeaderThatLosesItsLockIsRevokedAndElectedAgain() throws Exception {
    var initiator = start("a", registry);
    assertEquals("a granted", events.take());
    other.forceRelease(prefix + "leader", "test");
    assertEquals(List.of("a revoked", "a granted"), List.of(events.take(), events.take()));
    assertTrue(other.get(prefix + "leader").held());
    initiator.stop();
    assertEquals("a revoked", events.take());
    assertFalse(other.get(prefix + "leader").held());
  }

  @Test
  void aLostLeaderIsRevokedBeforeTheNextIsGranted() throws Exception {
    start("a", registry);
    assertEquals("a granted", events.take());
    other.forceRelease(prefix + "leader", "test");
    rival.executeLocked("leader", () -> assertEquals("a revoked", events.poll()));
  }

  @Test
  void heartbeatsKeepALeaderWhoseLockCanExpire() throws Exception {
    start("a", expiring(Duration.ofSeconds(3)));
    assertEquals("a granted", events.take());
    start("b", rival);
    assertNull(events.poll(4_500, MILLISECONDS));
  }

  @Test
  void enteringAgainRaisesTheTtlOfALockThatCanExpireButNeverLowersIt() throws Exception {
    var locks = expiring(Duration.ofMinutes(1));
    assertTrue(locks.obtain(7).tryLock());
    assertTrue(locks.obtain(7).tryLock(Duration.ZERO, Duration.ofHours(2)));
    assertTrue(locks.obtain(7).tryLock(Duration.ZERO, Duration.ofMinutes(1)));
    assertEquals(1, locks.held(7).remaining().toHours());
  }

  @Test
  void aShortTtlIsRoundedUpAndAnInvalidOneFailsToLock() throws Exception {
    assertTrue(registry.obtain(1).tryLock(Duration.ZERO, Duration.ofMillis(500)));
    registry.obtain(2).lock(Duration.ofMillis(100));
    assertTrue(registry.obtain(3).tryLock());
    registry.renewLock(3, Duration.ofMillis(100));
    assertTrue(registry.held(3).remaining().compareTo(TWO_SECONDS) < 0);
    for (Duration ttl : List.of(Duration.ofDays(2), Duration.ofMillis(-1))) {
      assertThrows(CannotAcquireLockException.class, () -> registry.obtain(4).lock(ttl));
    }
  }

  @Test
  void theLocksOfOneKeyAreEqual() {
    assertTrue(new HashSet<>(List.of(registry.obtain(7))).contains(registry.obtain("7")));
    assertNotEquals(registry.obtain(7), registry.obtain(8));
    assertNotEquals(registry.obtain(7), rival.obtain(7));
  }

  @Test
  void threadsExcludeEachOtherAndMayEnterAgain() throws Exception {
    Callable<Integer> count =
        () ->
            registry.executeLocked(
                "counter",
                () -> {
                  int seen = registry.executeLocked("counter", () -> counter);
                  Thread.sleep(1);
                  counter = seen + 1;
                  return counter;
                });
    var pool = Executors.newFixedThreadPool(4);
    for (var result : pool.invokeAll(Collections.nCopies(40, count))) {
      result.get();
    }
    pool.shutdown();
    assertEquals(40, counter);
  }

  @Test
  void aLockTakesTtlsAndReportsItsLoss() throws Exception {
    var lock = registry.obtain(7);
    assertTrue(lock.tryLock(Duration.ZERO, Duration.ofHours(2)));
    assertEquals(1, registry.held(7).remaining().toHours());
    registry.renewLock(7, Duration.ofHours(4));
    assertEquals(3, registry.held(7).remaining().toHours());
    assertThrows(
        TimeoutException.class, () -> rival.executeLocked(7, Duration.ofMillis(50), () -> {}));
    other.forceRelease(prefix + 7, "test");
    registry.held(7).lost().get();
    assertThrows(CannotAcquireLockException.class, lock::tryLock);
    assertThrows(ConcurrentModificationException.class, lock::unlock);
    assertThrows(IllegalMonitorStateException.class, () -> registry.renewLock(7));
    assertThrows(IllegalArgumentException.class, () -> registry.obtain(new Object()));
    assertEquals(registry.obtain("1.0E20"), registry.obtain(1e20));
    assertEquals(registry.obtain("1.5"), registry.obtain(1.5));
  }
}
