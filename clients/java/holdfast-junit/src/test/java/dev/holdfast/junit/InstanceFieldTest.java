package dev.holdfast.junit;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CyclicBarrier;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.extension.RegisterExtension;

class InstanceFieldTest {
  static final CyclicBarrier bothHold = new CyclicBarrier(2);
  static final Queue<HoldfastService> used = new ConcurrentLinkedQueue<>();

  @RegisterExtension final HoldfastService service = new HoldfastService();

  @RepeatedTest(2)
  void testsHoldOneNameAtTheSameTime() throws Exception {
    used.add(service);
    service.client().lock("a").acquire().assertHeld();
    bothHold.await();
  }

  @AfterAll
  static void theirServicesAreClosed() {
    used.forEach(service -> assertThrows(IllegalStateException.class, service::endOutage));
  }
}
