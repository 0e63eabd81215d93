package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.Test;

class TimetableTest {
  @Test
  void itAgreesWithASearchOfAllItems() {
    var choices = new Random(1);
    var table = new Timetable<Integer>();
    Map<Integer, Long> model = new LinkedHashMap<>();
    for (int step = 0; step < 20_000; step++) {
      int item = choices.nextInt(50);
      model.remove(item);
      if (choices.nextInt(4) == 0) {
        table.remove(item);
      } else {
        model.put(item, choices.nextLong(20));
        table.put(item, model.get(item));
      }
      long now = choices.nextLong(-100, 20);
      var first = model.entrySet().stream().min(Map.Entry.comparingByValue());
      assertEquals(first.map(Map.Entry::getValue).orElse(Call.NEVER), table.firstTime());
      Integer due = first.filter(one -> one.getValue() <= now).map(Map.Entry::getKey).orElse(null);
      assertEquals(due, table.takeDue(now));
      model.remove(due);
    }
  }
}
