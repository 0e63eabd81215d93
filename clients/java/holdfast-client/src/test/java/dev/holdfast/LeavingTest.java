package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.holdfast.internal.EventLoop;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** A renewal of 4,000 s is overdue after 800 s, and must finish on its server after 2,000 s. */
class LeavingTest extends Scripted {
  private static Call sent(Leaving leaving, String op, long agoS, long spanS) {
    var call = new Call(op, "a", "token", (spanS - agoS) * 1000);
    call.sentAt = Moment.now().plus(-agoS * 1000);
    call.firstSentAt = call.sentAt.monotonicMs();
    call.isInFlight = true;
    leaving.sent(call);
    return call;
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource({
    "overdue,                              0, renew, false,     0,     0, true",
    "as slow as before,                 1400, renew, false,     0,     0, false",
    "much slower than before,            600, renew, false,     0,     0, true",
    "rejected,                          1400, renew, true,      0,     0, true",
    "a delayed read,                       0, get,   false,     0,     0, true",
    "a read as slow as the renewals,    1400, get,   false,     0,     0, false",
    "a more urgent renewal must finish,    0, renew, false,  2100,  4000, false",
    "a less urgent renewal must finish,    0, renew, false, 21000, 40000, true"
  })
  void aServerThatTakes1400Seconds(
      String title,
      long successTookS,
      String op,
      boolean isRejected,
      long otherAgoS,
      long otherSpanS,
      boolean isLeft)
      throws Exception {
    Connection connection = client.connection;
    var task =
        new FutureTask<>(() -> {
          var link = new Link(connection.loop, connection.settings.endpoints().get(0), null);
          link.openedAt = EventLoop.now() - HOUR_MS;
          var dialer = new Dialer(connection.loop, connection.settings, connection);
          var leaving = new Leaving(dialer, connection.settings);
          leaving.responded(link, sent(leaving, "renew", successTookS, 4000), "");
          Call call = sent(leaving, op, 1400, 4000);
          if (isRejected) {
            call.isInFlight = false;
            leaving.responded(link, call, "overloaded");
          }
          if (otherAgoS > 0) {
            sent(leaving, "renew", otherAgoS, otherSpanS);
          }
          leaving.checkCalls(link, 1_400_000);
          boolean isSearching = leaving.isSearching();
          leaving.stop();
          return isSearching;
        });
    connection.loop.post(task);
    assertEquals(isLeft, task.get());
  }
}
