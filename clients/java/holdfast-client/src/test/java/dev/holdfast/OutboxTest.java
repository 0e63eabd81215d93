package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.Limits;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.Test;

class OutboxTest {
  private final Outbox outbox = new Outbox();
  private final List<Map<String, Object>> added = new ArrayList<>();
  private final List<Map<String, Object>> sent = new ArrayList<>();

  @Test
  void upkeepWaitsOnlyForItsOwnLock() {
    add("acquire", "a");
    add("get", "b");
    add("release", "b");
    add("renew", "c");
    add("acquire", "b");
    take(Integer.MAX_VALUE);
    assertEquals(List.of(4L, 2L, 3L, 1L, 5L), sent.stream().map(one -> one.get("id")).toList());
  }

  @Test
  void framesHaveOneKindAndKeepTheOrderOfEachLock() {
    for (int seed = 0; seed < 20; seed++) {
      var choices = new Random(seed);
      for (int i = 0; i < 3_000; i++) {
        add(
            choices.nextInt(10) == 0 ? "release" : "acquire",
            "lock-" + choices.nextInt(1 + 30 * seed));
        take(choices.nextInt(20) == 0 ? 1 : 0);
      }
      take(Integer.MAX_VALUE);
    }
    Comparator<Map<String, Object>> byName = Comparator.comparing(one -> (String) one.get("name"));
    added.sort(byName);
    sent.sort(byName);
    assertEquals(added, sent);
  }

  private void add(String op, String name) {
    Map<String, Object> request = Map.of("id", added.size() + 1L, "op", op, "name", name);
    added.add(request);
    outbox.add(request);
  }

  private void take(int frames) {
    for (int i = 0; i < frames && !outbox.isEmpty(); i++) {
      var frame = outbox.takeFrame();
      assertTrue(frame.size() <= Limits.FRAME_REQUESTS_MAX);
      assertEquals(1, frame.stream().map(one -> one.get("op")).distinct().count());
      sent.addAll(frame);
    }
  }
}
