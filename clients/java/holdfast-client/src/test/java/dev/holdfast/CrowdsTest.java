package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.ScriptedServer.Request;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** Many calls that share a name or a session. */
class CrowdsTest extends Scripted {
  /** Returns once the call has been posted to the client's thread. */
  private static <T extends Held> Caller<T> waiting(LockRequest<T> request) throws Exception {
    var caller = call(request::elect);
    while (caller.thread().isAlive() && caller.thread().getState() != Thread.State.TIMED_WAITING) {
      Thread.sleep(1);
    }
    return caller;
  }

  private Request nextOf(String owner) throws Exception {
    var request = server.next("acquire");
    assertEquals(owner, request.message().string("owner"));
    return request;
  }

  private Session session() throws Exception {
    var opening = call(() -> client.session(HOUR));
    server.next("session.open").grant(HOUR_MS);
    return opening.result();
  }

  /** Returns the retry of the first wait, which has found the queue of "a" full. */
  private Request fillQueue() throws Exception {
    waiting(client.lock("a").owner("first"));
    nextOf("first").reject(429, "queue_full");
    return nextOf("first");
  }

  @Test
  void surplusWaitsAreRetriedInOrderAndInGrowingRounds() throws Exception {
    var first = fillQueue();
    for (String owner : List.of("second", "third", "fourth")) {
      waiting(client.lock("a").owner(owner));
    }
    assertNothingElseIsSent();
    first.send("{'event':'queued','id':" + first.message().number("id") + "}");
    var second = nextOf("second");
    nextOf("third").reject(429, "queue_full");
    second.reject(429, "queue_full");
    second = nextOf("second");
    assertNothingElseIsSent();
    second.grant(HOUR_MS);
    nextOf("third");
    nextOf("fourth");
  }

  @Test
  void aSurplusWaitEndsWithoutARequest() throws Exception {
    var session = session();
    var first = fillQueue();
    var late = waiting(client.lock("a").waitUpTo(Duration.ofMillis(50)));
    var interrupted = waiting(client.lock("a"));
    var inSession = waiting(session.lock("a"));
    var closed = waiting(client.lock("a"));
    assertEquals("queue_full", late.error().code());
    interrupted.thread().interrupt();
    assertEquals("cancelled", interrupted.error().code());
    var ending = run(session::release);
    server.next("session.end").respond(204);
    ending.result();
    assertEquals("session_ended", inSession.error().code());
    first.socket().close();
    nextOf("first");
    assertNothingElseIsSent();
    client.close();
    assertEquals("closed", closed.error().code());
  }

  @Test
  void aLockOfAnEndedSessionNeedsNoRelease() throws Exception {
    var session = session();
    var lock = granted(HOUR_MS, session.lock("a")::acquire);
    run(session::release);
    server.next("session.end").respond(204);
    assertTrue(assertThrows(LockLostException.class, lock::close).workReturned());
    assertNothingElseIsSent();
  }

  @Test
  void aForcedReleaseEndsOnlyItsOwnLockOfASession() throws Exception {
    var session = session();
    var other = granted(HOUR_MS, session.lock("a")::acquire);
    var forced = call(session.lock("b")::acquire);
    var request = server.next("acquire");
    request.grant(HOUR_MS);
    request.send(request.lossEvent());
    assertEquals("forced", forced.result().lost().get().reason());
    assertNothingElseIsSent();
    other.assertHeld();
  }

  @Test
  void closingReleasesASessionsLockAloneOnlyToAvoidItsDelay() throws Exception {
    var session = session();
    var delayed = granted(HOUR_MS, session.lock("a").lockDelay(Duration.ofMinutes(1))::acquire);
    granted(HOUR_MS, session.lock("b")::acquire);
    run(client::closeReleasingLocks);
    assertEquals(delayed.lockToken(), server.next("release").token());
    server.next("session.end");
  }

  @Test
  void aSessionOutlastsTheCloseUntilItsLastBlockHasEnded() throws Exception {
    var session = session();
    var elected = new CompletableFuture<HeldLock>();
    var mayResign = new CompletableFuture<Void>();
    call(() -> {
      session
          .lock("a")
          .campaign(leadership -> {
            elected.complete(leadership);
            mayResign.join();
          });
      return null;
    });
    server.next("acquire").grant(HOUR_MS);
    var used = elected.get();
    var unused = granted(HOUR_MS, session.lock("b")::acquire);
    var closing = run(() -> client.closeReleasingLocks(Duration.ZERO));
    var release = server.next("release");
    assertEquals(unused.lockToken(), release.token());
    release.respond(204);
    closing.result();
    release.socket().close();
    var keepAlive = server.next("session.keepalive");
    keepAlive.send(keepAlive.responseOf(200, ",'ttlMs':60000,'expiresInMs':60000,'forced':[]"));
    mayResign.complete(null);
    assertEquals(used.lockToken(), server.next("release").token());
    server.next("session.end").respond(204);
    while (keepAlive.socket().isOpen()) {
      Thread.sleep(10);
    }
  }

  private Request confirmWatch(int revision, int queueLength) throws Exception {
    var request = server.next("watch");
    request.respond(200);
    String state = "'revision':%d,'queueLength':%d,'holders':[{'expiresInMs':%1$d}]";
    request.send("{'event':'changed','name':'a'," + state.formatted(revision, queueLength) + "}");
    return request;
  }

  @Test
  void aNewWatchWakesTheOthersOnlyIfTheLockHasChanged() throws Exception {
    var first = client.watch("a");
    confirmWatch(1, 0);
    assertEquals(1, first.next().revision());
    var second = client.watch("a");
    confirmWatch(2, 0);
    assertEquals(2, second.next().revision());
    assertTrue(first.next(Duration.ZERO).isEmpty());
    var third = client.watch("a");
    confirmWatch(3, 1);
    for (Watch watch : List.of(first, second, third)) {
      assertEquals(3, watch.next().revision());
    }
    first.close();
    confirmWatch(3, 1).socket().close();
    confirmWatch(4, 2);
    assertEquals(4, third.next().revision());
    assertNothingElseIsSent();
    client.close();
    assertEquals("closed", assertThrows(HoldfastException.class, third::next).code());
  }
}
