package dev.holdfast.shedlock;

import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Holdfast;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.UUID;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

/** ShedLock's contract, against the real server that the Java suite in test/conformance/ starts. */
@EnabledIfEnvironmentVariable(named = "HOLDFAST_TEST_URL", matches = ".+")
class HoldfastLockProviderTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Duration MINUTE = Duration.ofMinutes(1);

  private final Holdfast client = Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  private final Holdfast witness = Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  private final HoldfastLockProvider provider = new HoldfastLockProvider(client);
  private final String name = UUID.randomUUID().toString();

  @AfterEach
  void close() {
    client.close();
    witness.close();
  }

  private Optional<SimpleLock> lock(Duration atMost, Duration atLeast) {
    return provider.lock(new LockConfiguration(Instant.now(), name, atMost, atLeast));
  }

  private long expiresInMs() {
    return witness.get(name).holders().get(0).expiresIn().toMillis();
  }

  @Test
  void aLockExcludesOthersUntilItsOnlyUnlock() {
    var lock = lock(HOUR, ZERO).orElseThrow();
    assertTrue(lock(HOUR, ZERO).isEmpty());
    lock.unlock();
    assertTrue(lock(HOUR, ZERO).isPresent());
    assertThrows(IllegalStateException.class, lock::unlock);
    assertThrows(IllegalStateException.class, () -> lock.extend(HOUR, ZERO));
  }

  @Test
  void atMostIsNotRenewedAndALateUnlockSparesTheNextHolder() {
    var lock = lock(Duration.ofMillis(1_200), ZERO).orElseThrow();
    try (var next = witness.lock(name).elect()) {
      lock.unlock();
      assertTrue(witness.verify(name, next.fencingToken()));
    }
  }

  @Test
  void atMostMayBeUnderASecond() throws InterruptedException {
    var lock = lock(Duration.ofMillis(20), ZERO).orElseThrow();
    Thread.sleep(40);
    assertTrue(lock(HOUR, ZERO).isPresent());
    assertTrue(lock.extend(HOUR, ZERO).isEmpty());
  }

  @Test
  void atLeastMayBeUnderASecond() throws InterruptedException {
    long startedAt = System.nanoTime();
    lock(HOUR, Duration.ofMillis(300)).orElseThrow().unlock();
    witness.lock(name).elect().close();
    assertTrue(System.nanoTime() - startedAt >= 298_000_000);
    lock(HOUR, Duration.ofMillis(200)).orElseThrow().unlock();
    Thread.sleep(220);
    assertTrue(lock(HOUR, ZERO).isPresent());
  }

  @Test
  void atLeastCountsFromTheAttemptAndOutlastsTheClient() {
    var attempt = new LockConfiguration(Instant.now().minusSeconds(10), name, HOUR, MINUTE);
    provider.lock(attempt).orElseThrow().unlock();
    client.close();
    assertTrue(expiresInMs() <= 50_000 && expiresInMs() > 20_000);
  }

  @Test
  void anExtensionReplacesBothTimes() throws InterruptedException {
    var first = lock(Duration.ofSeconds(3), ZERO).orElseThrow();
    var second = first.extend(HOUR, MINUTE).orElseThrow();
    assertThrows(IllegalStateException.class, first::unlock);
    Thread.sleep(3_100);
    assertTrue(expiresInMs() > 3_000_000);
    second.unlock();
    assertTrue(expiresInMs() < 57_000);
  }

  @Test
  void aLockThatWasForcedOutIsNotExtended() {
    var lock = lock(HOUR, ZERO).orElseThrow();
    witness.forceRelease(name, "test");
    assertTrue(lock.extend(HOUR, ZERO).isEmpty());
    // ShedLock's executor unlocks after a failed extension too.
    lock.unlock();
  }

  @Test
  void moreThanADayIsRejected() {
    var tooLong = Duration.ofHours(25);
    var error = assertThrows(IllegalArgumentException.class, () -> lock(tooLong, ZERO));
    assertTrue(error.getMessage().matches(".*" + name + ".*lockAtMostFor PT25H.*24 hours"));
    var lock = lock(Duration.ofHours(24), ZERO).orElseThrow();
    assertThrows(IllegalArgumentException.class, () -> lock.extend(tooLong, ZERO));
    lock.unlock();
  }

  @Test
  void anInterruptedJobKeepsItsLockThroughACloseAndThenUnlocks() {
    var lock = lock(HOUR, ZERO).orElseThrow();
    client.close();
    assertTrue(witness.get(name).held());
    Thread.currentThread().interrupt();
    lock.unlock();
    assertTrue(Thread.interrupted());
    assertFalse(witness.get(name).held());
    assertThrows(LockException.class, () -> lock(HOUR, ZERO));
  }
}
