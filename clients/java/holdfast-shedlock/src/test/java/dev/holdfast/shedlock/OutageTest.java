package dev.holdfast.shedlock;

import static java.time.Duration.ZERO;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Holdfast;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

/** Extensions and unlocks while the real server is out of reach for longer than the timeout. */
@EnabledIfEnvironmentVariable(named = "HOLDFAST_TEST_URL", matches = ".+")
class OutageTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final long TIMEOUT_MS = 3_000;

  private final Relay relay = new Relay(System.getenv("HOLDFAST_TEST_URL"));
  private final Holdfast client =
      Holdfast.builder(relay.url()).timeout(Duration.ofMillis(TIMEOUT_MS)).connect();
  private final Holdfast witness = Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  private final String name = UUID.randomUUID().toString();

  OutageTest() throws IOException {
    // The first call of a JVM is slow, so it gets the longer timeout.
    witness.get(name);
  }

  @AfterEach
  void close() throws IOException {
    client.close(ZERO);
    witness.close();
    relay.close();
  }

  private SimpleLock lockBeforeOutage(Duration atMost, Duration atLeast) throws IOException {
    var configuration = new LockConfiguration(Instant.now(), name, atMost, atLeast);
    var lock = new HoldfastLockProvider(client).lock(configuration).orElseThrow();
    relay.setDown(true);
    return lock;
  }

  private long expiresInMs() {
    return witness.get(name).holders().stream().mapToLong(one -> one.expiresIn().toMillis()).sum();
  }

  private static <T> Future<T> inBackground(Callable<T> action) {
    var task = new FutureTask<>(action);
    new Thread(task).start();
    return task;
  }

  @Test
  void anExtensionIsRetriedAndSoIsTheNext() throws Exception {
    var lock = lockBeforeOutage(Duration.ofMinutes(1), ZERO);
    var extending = inBackground(() -> lock.extend(HOUR, ZERO));
    assertThrows(TimeoutException.class, () -> extending.get(TIMEOUT_MS + 500, MILLISECONDS));
    relay.setDown(false);
    assertTrue(extending.get().orElseThrow().extend(HOUR, ZERO).isPresent());
    assertTrue(expiresInMs() > 3_000_000);
  }

  @Test
  void anExtensionGivesUpWhenTheLockEnds() throws Exception {
    assertTrue(lockBeforeOutage(Duration.ofSeconds(4), ZERO).extend(HOUR, ZERO).isEmpty());
  }

  @Test
  void anInterruptEndsTheRetriesAndTheUnlockStillArrives() throws Exception {
    var lock = lockBeforeOutage(HOUR, ZERO);
    var extending =
        inBackground(() -> {
          Thread.currentThread().interrupt();
          return lock.extend(HOUR, ZERO);
        });
    var error = assertThrows(ExecutionException.class, extending::get);
    assertInstanceOf(LockException.class, error.getCause());
    relay.setDown(false);
    lock.unlock();
    witness.lock(name).elect().close();
  }

  @Test
  void aLateUnlockKeepsOnlyTheRestOfAtLeast() throws Exception {
    lockBeforeOutage(HOUR, Duration.ofMinutes(10)).unlock();
    relay.setDown(false);
    while (expiresInMs() > 600_000) {
      Thread.sleep(50);
    }
    assertTrue(expiresInMs() <= 600_000 - TIMEOUT_MS && expiresInMs() > 500_000);
  }

  @Test
  void closingWaitsForAnUnlock() throws Exception {
    lockBeforeOutage(HOUR, ZERO).unlock();
    var closing = inBackground(Executors.callable(() -> client.close()));
    assertThrows(TimeoutException.class, () -> closing.get(800, MILLISECONDS));
    relay.setDown(false);
    closing.get();
    witness.lock(name).elect().close();
  }

  @Test
  void anUnlockOutlastsTheClosing() throws Exception {
    lockBeforeOutage(HOUR, ZERO).unlock();
    client.close();
    assertFalse(witness.lock(name).tryAcquire().isPresent());
    relay.setDown(false);
    witness.lock(name).elect().close();
  }
}
