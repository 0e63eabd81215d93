package dev.holdfast.internal;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class EventLoopTest {
  @Test
  void aTaskDoesNotOvertakeTimersThatWereDueWhenItWasPosted() {
    var loop = new EventLoop(error -> {});
    var timers = new ArrayList<String>();
    var seenByTask = new CompletableFuture<List<String>>();
    loop.post(() -> {
      loop.after(0, () -> timers.add("first"));
      loop.after(0, () -> timers.add("second"));
      loop.post(() -> seenByTask.complete(List.copyOf(timers)));
    });
    assertEquals(List.of("first", "second"), seenByTask.join());
  }
}
