package dev.holdfast.shedlock;

import dev.holdfast.Holdfast;
import java.util.concurrent.CountDownLatch;
import net.javacrumbs.shedlock.core.LockAssert;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/**
 * A Spring application whose jobs print their names. The Java suite under test/conformance runs
 * two.
 */
@Configuration
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "1h")
public class ScheduledApplication {
  private final CountDownLatch stopping = new CountDownLatch(1);

  public static void main(String[] args) {
    new AnnotationConfigApplicationContext(ScheduledApplication.class).registerShutdownHook();
    System.out.println("started");
  }

  /** One job blocks its thread. */
  @Bean
  ThreadPoolTaskScheduler taskScheduler() {
    var scheduler = new ThreadPoolTaskScheduler();
    scheduler.setPoolSize(3);
    return scheduler;
  }

  @Bean
  Holdfast holdfast() {
    return Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"));
  }

  @Bean
  LockProvider lockProvider(Holdfast client) {
    return new HoldfastLockProvider(client);
  }

  @EventListener(ContextClosedEvent.class)
  public void stop() {
    stopping.countDown();
  }

  @Scheduled(fixedDelay = 100)
  @SchedulerLock(name = "until-shutdown")
  public void untilShutdown() throws InterruptedException {
    LockAssert.assertLocked();
    if (stopping.getCount() > 0) {
      System.out.println("until-shutdown");
      stopping.await();
      Thread.sleep(1_000);
    }
  }

  @Scheduled(fixedDelay = 100)
  @SchedulerLock(name = "kept", lockAtLeastFor = "8s")
  public void kept() {
    System.out.println("kept");
  }
}
