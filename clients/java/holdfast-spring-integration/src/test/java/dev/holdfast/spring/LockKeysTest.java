package dev.holdfast.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.math.BigDecimal;
import java.time.Instant;
import java.time.Month;
import java.util.ArrayList;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

@Isolated
class LockKeysTest {
  record OrderId(int number) {}

  record Wrapper(Object part) {}

  private final LockKeys keys = new LockKeys();

  @Test
  void aKeyKeepsItsTextAndADoubtfulTypeIsReportedOnce() {
    List<String> types = new ArrayList<>();
    Logger logger = Logger.getLogger("dev.holdfast.spring");
    logger.setFilter(entry -> !types.add(entry.getMessage().replaceAll(".* type (\\S+) .*", "$1")));
    for (Object key :
        new Object[] {
          "a@1b",
          7L,
          1.5,
          new BigDecimal("1E+9"),
          UUID.randomUUID(),
          Month.MAY,
          Instant.EPOCH,
          List.of("a", 1),
          new OrderId(1),
          new OrderId(2),
          1e7,
          1e20,
          1e-4f
        }) {
      assertEquals(key.toString(), keys.textOf(key));
    }
    logger.setFilter(null);
    assertEquals(List.of(OrderId.class.getName()), types);
  }

  @Test
  void aTextThatDiffersBetweenJvmsIsRejected() {
    for (Object key :
        new Object[] {
          new Object(),
          new byte[1],
          Set.of(1, 2),
          Map.of(1, 2),
          List.of(new Object()),
          new Wrapper(new byte[1]),
          new Wrapper(new Wrapper(Set.of(1, 2))),
          Date.from(Instant.EPOCH)
        }) {
      assertThrows(IllegalArgumentException.class, () -> keys.textOf(key));
    }
  }
}
