import dev.holdfast.Holdfast;
import java.time.Clock;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.support.CronExpression;
import org.springframework.stereotype.Component;

/** Sends a nightly report from one of several instances. It needs {@code @EnableScheduling}. */
@Component
class NightlyReport implements DisposableBean {
  private final CronExpression schedule = CronExpression.parse("0 30 2 * * *");
  private final Clock clock = Clock.system(ZoneId.of("Europe/Berlin"));
  // A standby blocks its thread, and by default Spring has one thread for all scheduled tasks.
  private final ExecutorService executor = Executors.newSingleThreadExecutor();
  private final CompletableFuture<Void> stop = new CompletableFuture<>();
  private final Holdfast client;
  private LocalDateTime next = schedule.next(LocalDateTime.now(clock).minusHours(12));

  NightlyReport(Holdfast client) {
    this.client = client;
  }

  @Scheduled(fixedDelay = 10_000)
  void sendIfDue() {
    if (LocalDateTime.now(clock).isBefore(next)) return;
    var due = next;
    next = schedule.next(due);
    executor.execute(
        () -> client.lock("report").once(due.toString(), stop, lock -> Reports.send(due, lock)));
  }

  /** Cancels a running report, which another instance then sends. */
  @Override
  public void destroy() throws InterruptedException {
    stop.complete(null);
    executor.shutdown();
    executor.awaitTermination(30, TimeUnit.SECONDS);
  }
}
