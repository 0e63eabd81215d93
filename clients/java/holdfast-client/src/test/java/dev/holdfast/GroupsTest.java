package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.ScriptedServer.Request;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class GroupsTest extends Scripted {
  private final LockRequest<LockGroup> abc = client.lockAll(List.of("c", "a", "b"));

  private Request next(String op, String name) throws Exception {
    var request = server.next(op);
    assertEquals(name, request.message().string("name"));
    return request;
  }

  /** Grants "a" and "c", which is requested before "b" has a response, and returns "b". */
  private Request grantAllButB() throws Exception {
    next("acquire", "a").grant(HOUR_MS);
    var b = next("acquire", "b");
    assertFalse(b.message().has("waitMs"));
    next("acquire", "c").grant(HOUR_MS);
    return b;
  }

  @Test
  void aWaitKeepsOnlyTheEarlierLocks() throws Exception {
    var caller = call(abc::elect);
    var first = grantAllButB();
    first.reject(409, "lock_held");
    next("release", "c").respond(204);
    var second = next("acquire", "b");
    assertTrue(second.message().has("waitMs"));
    assertNotEquals(first.token(), second.token());
    second.grant(HOUR_MS);
    next("acquire", "c").grant(HOUR_MS);
    assertEquals(
        List.of("c", "a", "b"), caller.result().locks().stream().map(HeldLock::name).toList());
  }

  @Test
  void withoutAWaitItGivesUpOnlyWhileItHoldsNothing() throws Exception {
    var caller = call(abc::acquire);
    grantAllButB().reject(409, "lock_held");
    next("release", "a").respond(204);
    next("release", "c").respond(204);
    next("acquire", "b").reject(409, "lock_held");
    assertEquals("lock_held", caller.error().code());
  }

  @ParameterizedTest
  @CsvSource({"429,rate_limited,0", "429,rate_limited,1", "503,overloaded,0", "503,overloaded,1"})
  void aThrottledGroupRetriesOneAcquireAtATime(int status, String code, int waitHours)
      throws Exception {
    var group = client.lockAll(List.of("a", "b", "c", "d", "e", "f", "g"));
    var caller = call(group.waitUpTo(Duration.ofHours(waitHours))::acquire);
    // Capital letters are rejected.
    for (String batch : List.of("a", "bCDEFG", "C", "c", "de", "fg")) {
      List<Request> requests = new ArrayList<>();
      for (int i = 0; i < batch.length(); i++) {
        requests.add(next("acquire", Character.toString(Character.toLowerCase(batch.charAt(i)))));
      }
      assertNothingElseIsSent();
      for (Request request : requests) {
        if (batch.contains(request.message().string("name"))) {
          request.grant(HOUR_MS);
        } else {
          request.reject(status, code);
        }
      }
    }
    caller.result().assertHeld();
  }

  /** Asks for a pause that is too long for a retry. */
  private static void rejectForGood(Request request, String code) {
    request.send(request.responseOf(503, ",'code':'" + code + "','retryAfterMs':86400000"));
  }

  @Test
  void anOutageAfterTheWaitCostsNoSecondTimeout() throws Exception {
    client = Holdfast.builder(server.url()).timeout(HOUR).connect();
    var caller =
        call(client.lockAll(List.of("a", "b", "c")).waitUpTo(Duration.ofMillis(1))::acquire);
    var b = grantAllButB();
    Thread.sleep(2);
    rejectForGood(b, "shard_unavailable");
    assertEquals("shard_unavailable", caller.error().code());
  }

  @Test
  void aThrottledRetryAfterTheWaitEndsTheGroup() throws Exception {
    var caller = call(abc.waitUpTo(Duration.ofMillis(1))::acquire);
    var b = grantAllButB();
    Thread.sleep(2);
    b.reject(429, "rate_limited");
    rejectForGood(next("acquire", "b"), "overloaded");
    for (String name : List.of("b", "a", "c")) {
      next("release", name).respond(204);
    }
    assertEquals("overloaded", caller.error().code());
  }

  @Test
  void anInterruptAlsoReleasesTheGrantsThatTheCallerHasNotSeen() throws Exception {
    var caller = call(abc::acquire);
    grantAllButB();
    assertNothingElseIsSent();
    caller.thread().interrupt();
    assertEquals("cancelled", caller.error().code());
    for (String name : List.of("b", "a", "c")) {
      next("release", name);
    }
  }

  @Test
  void aGroupFollowsTheDeadlinesAndEndsOfItsLocks() throws Exception {
    var caller = call(abc::acquire);
    var b = grantAllButB();
    b.grant(60_000);
    var group = caller.result();
    assertNothingElseIsSent();
    assertEquals(0, group.remaining().toMinutes());
    var renewing = run(group.locks().get(2)::renew);
    next("renew", "b").grant(HOUR_MS);
    renewing.result();
    assertEquals(59, group.remaining().toMinutes());
    run(() -> group.locks().get(1).renew(Duration.ofMinutes(10)));
    next("renew", "a");
    assertEquals(9, group.remaining().toMinutes());

    run(group.locks().get(0)::release);
    next("release", "c");
    assertEquals("released", assertThrows(LockLostException.class, group::assertHeld).reason());
    var lost = group.lost();
    assertFalse(lost.isDone());
    b.send(b.lossEvent());
    assertEquals("forced", lost.get().reason());
  }
}
