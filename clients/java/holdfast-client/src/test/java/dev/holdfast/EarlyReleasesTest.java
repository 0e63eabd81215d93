package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.ScriptedServer.Request;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Orders of responses that the conformance suite can't arrange. */
class EarlyReleasesTest extends Scripted {
  @BeforeEach
  void acceptEarlyReleases() {
    server.hasEarlyRelease = true;
  }

  private Request returnedEarly(HeldLock lock) throws Exception {
    var releasing = run(lock::release);
    Request release = server.next("release");
    assertTrue(release.message().flag("early"));
    release.send("{'event':'released','id':" + release.message().number("id") + "}");
    releasing.result();
    return release;
  }

  @Test
  void aRejectionThatTheRetryOvertakesIsNotDelivered() throws Exception {
    Request release = returnedEarly(hold(HOUR_MS));
    var acquiring = call(client.lock("a")::acquire);
    Request first = server.next("acquire");
    release.reject(504, "outcome_unknown");
    server.next("release").respond(204);
    first.reject(409, "lock_held");
    Request second = server.next("acquire");
    assertEquals(first.token(), second.token());
    second.reject(409, "lock_held");
    assertEquals("lock_held", acquiring.error().code());
  }

  @Test
  void rejectionsBeforeAReleaseAndAfterItsCommitAreDelivered() throws Exception {
    HeldLock lock = hold(HOUR_MS);
    var earlier = call(client.lock("a")::acquire);
    Request request = server.next("acquire");
    Request release = returnedEarly(lock);
    request.reject(409, "lock_held");
    assertEquals("lock_held", earlier.error().code());

    var later = call(client.lock("a")::acquire);
    request = server.next("acquire");
    release.respond(204);
    request.reject(409, "lock_held");
    assertEquals("lock_held", later.error().code());
  }

  @Test
  void aReleaseInASessionIsNotGivenUp() throws Exception {
    var opening = call(() -> client.session(HOUR));
    server.next("session.open").grant(HOUR_MS);
    Request release = returnedEarly(granted(HOUR_MS, opening.result().lock("a")::acquire));
    release.reject(500, "internal");
    Request retry = server.next("release");
    assertEquals(release.token(), retry.token());
    retry.respond(204);
  }

  @Test
  void closeWaitsOnlyForTheRestOfTheTimeout() {
    for (long leftMs : List.of(0L, HOUR_MS)) {
      var early = new EarlyReleases(client.connection.loop, client.connection.settings);
      var release = new Call("release", "a", "token", leftMs);
      release.handler = (response, error) -> {};
      early.mark(release, release.handler);
      early.returnEarly(release);
      early.rest();
      assertEquals(leftMs > 0, early.areAwaited());
    }
  }

  @Test
  void anOldServerGetsNoEarlyRelease() throws Exception {
    server.hasEarlyRelease = false;
    var releasing = run(hold(HOUR_MS)::release);
    Request release = server.next("release");
    assertFalse(release.message().has("early"));
    release.respond(204);
    releasing.result();
  }
}
