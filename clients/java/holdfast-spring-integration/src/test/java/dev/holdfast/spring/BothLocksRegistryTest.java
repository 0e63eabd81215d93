package dev.holdfast.spring;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Holdfast;
import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.RejectedExecutionException;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

/**
 * With Spring's registry for Redis, on the servers that the Java suite in test/conformance/ starts.
 */
@EnabledIfEnvironmentVariable(named = "HOLDFAST_TEST_REDIS_PORT", matches = ".+")
@SuppressWarnings("LockNotBeforeTry") // The tests check what an unlock does.
class BothLocksRegistryTest {
  private final String registryKey = UUID.randomUUID().toString();
  private final String key = registryKey + ":account-7";
  private final LettuceConnectionFactory connections =
      new LettuceConnectionFactory(
          "127.0.0.1", Integer.parseInt(System.getenv("HOLDFAST_TEST_REDIS_PORT")));
  private final StringRedisTemplate redis = new StringRedisTemplate(connections);
  private final Holdfast client = Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  private final Holdfast other = Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  private final RedisLockRegistry old = new RedisLockRegistry(connections, registryKey);
  private final BothLocksRegistry both =
      new BothLocksRegistry(old, new HoldfastLockRegistry(client, registryKey + ":"));

  @BeforeEach
  void connect() {
    connections.start();
  }

  @AfterEach
  void close() {
    client.close();
    other.close();
    old.destroy();
    connections.destroy();
  }

  private static void until(BooleanSupplier condition) throws InterruptedException {
    while (!condition.getAsBoolean()) {
      Thread.sleep(10);
    }
  }

  private boolean isHeldInHoldfast() {
    return !other.get(key).holders().isEmpty();
  }

  private void assertFree() {
    assertFalse(redis.hasKey(key));
    assertFalse(isHeldInHoldfast());
  }

  @Test
  void itHoldsOneNameInBothUntilTheLastUnlock() throws InterruptedException {
    var lock = both.obtain("account-7");
    lock.lock();
    assertTrue(both.obtain("account-7").tryLock());
    assertTrue(lock.tryLock(Duration.ZERO, Duration.ofHours(1)));
    lock.lockInterruptibly();
    for (int i = 0; i < 4; i++) {
      assertTrue(redis.hasKey(key));
      assertTrue(other.verify(key, both.held("account-7").fencingToken()));
      lock.unlock();
    }
    assertFree();
  }

  @Test
  void aReplicaOfEitherOtherRoundExcludesItAndItKeepsNothing() throws InterruptedException {
    var lock = both.obtain("account-7");
    redis.opsForValue().set(key, "other");
    assertFalse(lock.tryLock(50, MILLISECONDS));
    redis.delete(key);
    assertFree();

    try (var _ = other.lock(key).acquire()) {
      assertFalse(lock.tryLock(50, MILLISECONDS));
    }
    assertFree();
  }

  @Test
  void aTtlAndARenewalReachRedis() {
    var lock = both.obtain("account-7");
    lock.lock(Duration.ofHours(1));
    assertTrue(redis.getExpire(key) > 60);
    both.renewLock("account-7", Duration.ofHours(2));
    assertTrue(redis.getExpire(key) > 3_600);
    lock.unlock();
  }

  @Test
  void workDoesNotStartIfTheOldLockWasTakenDuringTheWait() throws InterruptedException {
    var work = new FutureTask<Void>(() -> both.obtain("account-7").lock(), null);
    try (var _ = other.lock(key).acquire()) {
      Thread.ofPlatform().start(work);
      until(() -> other.get(key).queueLength() > 0);
      redis.opsForValue().set(key, "other");
    }
    var failure = assertThrows(ExecutionException.class, work::get);
    assertInstanceOf(CannotAcquireLockException.class, failure.getCause());
    assertFalse(isHeldInHoldfast());
    assertEquals("other", redis.opsForValue().get(key));
  }

  @Test
  void unlockingReportsEitherLossAndFreesTheOtherLock() {
    var lock = both.obtain("account-7");
    lock.lock();
    redis.delete(key);
    assertThrows(ConcurrentModificationException.class, lock::unlock);
    assertFree();

    lock.lock();
    var lost = both.held("account-7").lost();
    other.forceRelease(key, "test");
    lost.join();
    assertThrows(ConcurrentModificationException.class, lock::unlock);
    assertFalse(redis.hasKey(key));
  }

  @Test
  void destroyingItEndsTheOldRegistrysThreads() throws Exception {
    both.destroy();
    var lock = old.obtain("account-7");
    lock.lock(Duration.ofSeconds(1));
    assertThrows(RejectedExecutionException.class, lock::unlock);
  }

  @Test
  void aLeaderThatLosesTheOldLockGivesUpHoldfasts() throws InterruptedException {
    var initiator = new LockRegistryLeaderInitiator(both, new DefaultCandidate("me", "account-7"));
    initiator.start();
    try {
      until(() -> initiator.getContext().isLeader());
      redis.opsForValue().set(key, "other");
      until(() -> !initiator.getContext().isLeader() && !isHeldInHoldfast());
      redis.delete(key);
      until(() -> initiator.getContext().isLeader());
    } finally {
      initiator.stop();
    }
  }
}
