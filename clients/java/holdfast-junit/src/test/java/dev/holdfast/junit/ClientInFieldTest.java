package dev.holdfast.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastException;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.RegisterExtension;

/** JUnit constructs a test's instance before the test's turn, while another test may be running. */
class ClientInFieldTest {
  @RegisterExtension static final HoldfastService service = new HoldfastService();
  static final Queue<Holdfast> used = new ConcurrentLinkedQueue<>();

  final Holdfast client = service.client();

  @RepeatedTest(4)
  void theClientIsOpenDuringItsTest() {
    used.add(client);
    client.lock("a").acquire().assertHeld();
  }

  @AfterAll
  static void theClientsAreClosed() {
    for (Holdfast one : used) {
      assertEquals("closed", assertThrows(HoldfastException.class, () -> one.get("a")).code());
    }
  }

  @Nested
  @TestInstance(TestInstance.Lifecycle.PER_CLASS)
  class WithOneInstance {
    final Holdfast shared = service.client();

    @RepeatedTest(2)
    void itsClientsOutlastEachTest() {
      assertFalse(client.verify("a", 1) || shared.verify("a", 1));
    }
  }
}
