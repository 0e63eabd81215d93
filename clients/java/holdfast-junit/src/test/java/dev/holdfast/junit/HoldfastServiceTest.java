package dev.holdfast.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.HeldLock;
import dev.holdfast.Holdfast;
import dev.holdfast.UnavailableException;
import java.time.Duration;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** These tests run in parallel. test/cli has the tests of the server's own rules. */
class HoldfastServiceTest {
  /** Longer than any test, so that only an event can tell a holder of its loss. */
  static final Duration TTL = Duration.ofHours(1);

  @RegisterExtension static final HoldfastService shared = new HoldfastService();
  static final Holdfast lasting = shared.client();
  static final Queue<HeldLock> left = new ConcurrentLinkedQueue<>();

  @RepeatedTest(8)
  void eachTestBeginsEmptyAndConnected() {
    assertTrue(lasting.lock("job").once("today", _ -> {}));
    var client = shared.client(builder -> builder.ttl(TTL));
    var expiring = client.lock("b").lockDelay(Duration.ofMinutes(5)).acquire();
    CompletableFuture.runAsync(() -> shared.expire("b")).join();
    assertEquals("expired", expiring.lost().join().reason());
    var lock = client.lock("a").acquire();
    lock.assertHeld();
    left.add(lock);
    shared.startOutage();
  }

  @AfterAll
  static void theClientsOfTestsAreClosedAndTheOutageIsOver() {
    assertFalse(left.stream().anyMatch(HeldLock::isHeld));
    assertEquals(0, lasting.get("free").queueLength());
  }

  @Test
  void anOutageLastsUntilItsEnd() {
    var lock = shared.client().lock("a").ttl(TTL).acquire();
    shared.startOutage();
    var impatient = shared.client(builder -> builder.timeout(Duration.ofMillis(200)));
    assertThrows(UnavailableException.class, () -> impatient.get("a"));
    shared.endOutage();
    lock.renew();
  }

  @Test
  void waitForSeesAWaiterOrNamesWhatItFound() {
    var client = shared.client(builder -> builder.ttl(TTL));
    var lock = client.lock("a").acquire();
    var waiting =
        CompletableFuture.supplyAsync(
            client.lock("a").waitUpTo(TTL)::acquire, Thread::startVirtualThread);
    shared.waitFor("a", 1, 1, Duration.ofMinutes(1));
    assertEquals(1, client.get("a").queueLength());
    lock.close();
    waiting.join().assertHeld();
    assertFails(
        "\"a\" has 1 holders and 0 waiters, not 0 and 0",
        () -> shared.waitFor("a", 0, 0, Duration.ofMillis(50)));
  }

  @Test
  void expireOfAFreeLockFails() {
    assertFails("\"é\": nobody holds", () -> shared.expire("é"));
  }

  @Test
  void anUnusableProgramIsExplained() {
    assertFails("Unpack a release", () -> new ServerProcess("./missing"));
    assertFails("test-server has ended", () -> new ServerProcess("false"));
  }

  private static void assertFails(String text, Runnable call) {
    String message = assertThrows(IllegalStateException.class, call::run).getMessage();
    assertTrue(message.contains(text), message);
  }
}
