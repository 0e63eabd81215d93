package dev.holdfast.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Holdfast;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

/** Two classes run these tests with one cached context, whose client outlives them all. */
@SpringBootTest(classes = SpringBootTests.Shop.class)
abstract class SpringBootTests {
  @RegisterExtension static final HoldfastService service = new HoldfastService();
  static final AtomicInteger contexts = new AtomicInteger();

  @Autowired Holdfast app;

  @Configuration
  static class Shop {
    @Bean
    Holdfast holdfast(Environment settings) {
      contexts.incrementAndGet();
      return Holdfast.builder(settings.getRequiredProperty("holdfast.url"))
          .apiKey(settings.getRequiredProperty("holdfast.api-key"))
          .ttl(Duration.ofHours(1))
          .connect();
    }
  }

  @DynamicPropertySource
  static void holdfast(DynamicPropertyRegistry properties) {
    properties.add("holdfast.url", service::url);
    properties.add("holdfast.api-key", service::apiKey);
  }

  @RepeatedTest(3)
  void theApplicationFindsAnEmptyService() {
    assertEquals(1, contexts.get());
    assertTrue(app.lock("report").once("today", _ -> {}));
    assertTrue(app.lock("left").tryAcquire().isPresent());
    assertTrue(service.client().lock("left").tryAcquire().isEmpty());
    var lock = app.lock("order").acquire();
    service.expire("order");
    assertEquals("expired", lock.lost().join().reason());
  }
}

class FirstSpringBootTest extends SpringBootTests {}

class SecondSpringBootTest extends SpringBootTests {}
