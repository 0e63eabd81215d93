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
import java.util.concurrent.Executors;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import net.javacrumbs.shedlock.support.LockException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

/** The old provider is a second one on the same server, whose prefix keeps its locks apart. */
@EnabledIfEnvironmentVariable(named = "HOLDFAST_TEST_URL", matches = ".+")
class BothLocksProviderTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Duration MINUTE = Duration.ofMinutes(1);
  private static final String OLD = "old:";
  private static final String NEW = "job-lock:default:";

  private final Holdfast client = Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  private final HoldfastLockProvider old = new HoldfastLockProvider(client, OLD);
  private final HoldfastLockProvider holdfast = new HoldfastLockProvider(client, NEW);
  private final LockProvider both = new BothLocksProvider(old, holdfast);
  private final String name = UUID.randomUUID().toString();

  @AfterEach
  void close() {
    client.close();
  }

  private Optional<SimpleLock> lock(LockProvider provider) {
    return provider.lock(new LockConfiguration(Instant.now(), name, MINUTE, ZERO));
  }

  private boolean isHeld(String prefix) {
    return !client.get(prefix + name).holders().isEmpty();
  }

  private Duration left(String prefix) {
    return client.get(prefix + name).holders().getFirst().expiresIn();
  }

  @Test
  void itExcludesReplicasOfBothOtherRounds() {
    var lock = lock(both).orElseThrow();
    assertTrue(isHeld(OLD) && isHeld(NEW));
    assertTrue(lock(old).isEmpty());
    assertTrue(lock(holdfast).isEmpty());
    lock.unlock();
    assertFalse(isHeld(OLD) || isHeld(NEW));
  }

  @Test
  void eitherOfThemExcludesItAndItKeepsNothing() {
    var other = lock(old).orElseThrow();
    assertTrue(lock(both).isEmpty());
    assertFalse(isHeld(NEW));
    other.unlock();

    assertTrue(lock(holdfast).isPresent());
    assertTrue(lock(both).isEmpty());
    assertFalse(isHeld(OLD));
  }

  @Test
  void aFailureOfHoldfastFreesTheOldLock() {
    var failing = new BothLocksProvider(old, new HoldfastLockProvider(client, "\n"));
    assertThrows(LockException.class, () -> lock(failing));
    assertFalse(isHeld(OLD));
  }

  @Test
  void aJobDoesNotStartAfterTheOldLockHasExpired() {
    var late = new LockConfiguration(Instant.now().minus(HOUR), name, MINUTE, ZERO);
    assertThrows(LockException.class, () -> both.lock(late));
    assertFalse(isHeld(NEW));
  }

  @Test
  void anExtensionCoversBoth() {
    var lock = lock(both).orElseThrow().extend(HOUR, ZERO).orElseThrow();
    assertTrue(left(OLD).compareTo(MINUTE) > 0 && left(NEW).compareTo(MINUTE) > 0);
    lock.unlock();
    assertFalse(isHeld(OLD) || isHeld(NEW));
  }

  @Test
  void anExtensionFailsIfEitherIsLostAndTheOtherIsStillUnlocked() {
    for (String lost : new String[] {OLD, NEW}) {
      var lock = lock(both).orElseThrow();
      client.forceRelease(lost + name, "test");
      assertTrue(lock.extend(HOUR, ZERO).isEmpty());
      lock.unlock();
      assertFalse(isHeld(OLD) || isHeld(NEW));
    }
  }

  @Test
  void keepingOnlyTheOldLockAliveIsRejected() {
    try (var executor = Executors.newSingleThreadScheduledExecutor()) {
      var alive = new KeepAliveLockProvider(old, executor);
      assertThrows(IllegalArgumentException.class, () -> new BothLocksProvider(alive, holdfast));
    }
  }
}
