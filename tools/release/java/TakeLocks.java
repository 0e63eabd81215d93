import dev.holdfast.HeldLock;
import dev.holdfast.Holdfast;
import dev.holdfast.junit.HoldfastService;
import dev.holdfast.opentelemetry.HoldfastTelemetry;
import dev.holdfast.shedlock.HoldfastLockProvider;
import dev.holdfast.spring.HoldfastLockRegistry;
import io.opentelemetry.api.OpenTelemetry;
import java.time.Duration;
import java.time.Instant;
import net.javacrumbs.shedlock.core.LockConfiguration;

/** Takes one lock with each jar. */
class TakeLocks {
  public static void main(String[] args) throws InterruptedException {
    try (Holdfast client = new HoldfastService().client()) {
      client.lock("junit").acquire().close();
    }
    HoldfastTelemetry telemetry = new HoldfastTelemetry(OpenTelemetry.noop());
    try (Holdfast client = Holdfast.builder(args[0]).observer(telemetry).connect();
        HeldLock lock = client.lock("jar").acquire()) {
      LockConfiguration job =
          new LockConfiguration(Instant.now(), "job", Duration.ofMinutes(1), Duration.ZERO);
      new HoldfastLockProvider(client).lock(job).orElseThrow().unlock();
      new HoldfastLockRegistry(client, "registry/").executeLocked("key", () -> {});
      System.out.println(lock.fencingToken());
    }
  }
}
