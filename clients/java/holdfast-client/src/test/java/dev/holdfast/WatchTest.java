package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.ScriptedServer.Request;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.StreamHandler;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Watches and elections during an outage. */
class WatchTest extends Scripted {
  private static final Logger LOGGER = Logger.getLogger("dev.holdfast");

  /** Has the watch read its lock before that is due. */
  private Request checkNow(Watch watch) throws Exception {
    client.connection.loop.post(watch::read);
    return server.next("get");
  }

  private void respondToCheck(Watch watch, int revision, int queueLength) throws Exception {
    var request = checkNow(watch);
    String state = ",'name':'a','revision':%d,'queueLength':%d,'holders':[{'expiresInMs':%1$d}]";
    request.send(request.responseOf(200, state.formatted(revision, queueLength)));
    assertNothingElseIsSent();
  }

  @Test
  void aTimeoutEndsOnlyItsOwnWatch() throws Exception {
    var patient = client.watch("a");
    var request = server.next("watch");
    request.respond(200);
    assertThrows(UnavailableException.class, client.watch("a", Duration.ofMillis(100))::next);
    request.send("{'event':'changed','name':'a','revision':1}");
    assertEquals(1, patient.next().revision());
    var invalid = assertThrows(HoldfastException.class, () -> client.watch("a", Duration.ZERO));
    assertEquals("bad_request", invalid.code());
  }

  @Test
  void checksReportOnlyChanges() throws Exception {
    var watch = client.watch("a", HOUR);
    var request = server.next("watch");
    request.respond(200);
    request.send("{'event':'changed','name':'a','revision':5,'queueLength':0,'holders':[{}]}");
    assertEquals(5, watch.next().revision());
    respondToCheck(watch, 6, 0);
    respondToCheck(watch, 4, 1);
    assertTrue(watch.next(Duration.ZERO).isEmpty());
    respondToCheck(watch, 7, 1);
    assertEquals(7, watch.next().revision());
  }

  @ParameterizedTest
  @CsvSource({"403,forbidden,forbidden", "503,overloaded,unavailable"})
  void aFailedCheckEndsTheWatch(int status, String rejection, String code) throws Exception {
    var watch = client.watch("a", HOUR);
    server.next("watch").respond(200);
    var check = checkNow(watch);
    // The pause is too long for a retry.
    String fields = ",'code':'%s','detail':'the cause','retryable':%b,'retryAfterMs':86400000";
    check.send(check.responseOf(status, fields.formatted(rejection, status > 500)));
    var error = assertThrows(HoldfastException.class, watch::next);
    assertEquals(code, error.code());
    assertTrue(error.getMessage().contains("the cause"));
    server.next("unwatch");
  }

  @ParameterizedTest
  @ValueSource(strings = {"watch", "acquire"})
  void aCallThatIsNeverAcceptedIsLogged(String op) throws Exception {
    String name = "stalled-" + op;
    var logged = new CountDownLatch(1);
    var handler =
        new StreamHandler() {
          @Override
          public synchronized void publish(LogRecord record) {
            if (record.getMessage().contains(name + "\", still trying")) {
              logged.countDown();
            }
          }
        };
    LOGGER.addHandler(handler);
    client = Holdfast.builder(server.url()).timeout(Duration.ofMillis(100)).connect();
    call(() -> op.equals("watch") ? client.watch(name) : client.lock(name).elect());
    logged.await();
    LOGGER.removeHandler(handler);
  }
}
