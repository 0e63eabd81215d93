package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.Json;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;

/**
 * Runs one firing of a job once, with two ordinary locks: the job's lock, and the firing's marker.
 * It runs on the caller's thread.
 *
 * <p>Only a success acquires the marker, and nothing releases it. So a marker that is held proves a
 * success, whoever checks or dies. It is acquired before the job's lock is released, so the next
 * holder sees it.
 */
final class Firing {
  private enum State {
    DONE,
    OPEN,
    UNKNOWN
  }

  /** The code with which the marker's watch cancels the acquire. No caller sees it. */
  private static final String DONE_CODE = "firing_done";

  private final Keeper keeper;
  private final Connection connection;
  private final String name;
  private final String marker;
  private final Params params;
  private final long keepMs;
  private final long waitUntil;

  Firing(Keeper keeper, String name, String key, Params params, long keepMs) {
    if (params.session() != null || params.fields().containsKey("mode")) {
      throw HoldfastException.badRequest("once needs an exclusive lock outside a session");
    }
    this.keeper = keeper;
    this.connection = keeper.connection;
    this.name = name;
    this.marker = Marker.of(name, key);
    this.params = params;
    this.keepMs = keepMs;
    this.waitUntil = now() + params.waitMs();
  }

  /** Returns false if another caller has run the firing. */
  <E extends Exception> boolean run(Job<E> job) throws E {
    while (read() != State.DONE) {
      Claim claim = acquireUnlessDone();
      if (claim == null) {
        continue;
      }
      var lock = new HeldLock(claim);
      try {
        State state = read();
        if (state == State.DONE) {
          return false;
        } else if (state == State.OPEN && lock.isHeld()) {
          job.run(lock);
          recordSuccess(claim);
          return true;
        }
      } finally {
        release(lock);
      }
    }
    return false;
  }

  private long waitLeftMs() {
    return Math.max(0, waitUntil - now());
  }

  /** An outage is no error while the wait lasts. */
  private State read() {
    try {
      var call = new Call("get", marker, "", connection.settings.timeoutMs());
      return connection.query(call, state -> state.flag("held") ? State.DONE : State.OPEN);
    } catch (HoldfastException e) {
      if (e.isRetryable() && waitLeftMs() > 0) {
        return State.UNKNOWN;
      }
      throw e;
    }
  }

  /**
   * Leaves the queue and returns null when the marker appears, because a long run of another firing
   * may be ahead in it.
   */
  private Claim acquireUnlessDone() {
    long waitMs = waitLeftMs();
    Acquiring<Claim> acquiring = keeper.acquiring(name, params.withWait(waitMs));
    try (Watch watch = waitMs > 0 ? cancelWhenDone(acquiring) : null) {
      return acquiring.await();
    } catch (HoldfastException e) {
      if (e.code().equals(DONE_CODE) || (e instanceof LockHeldException && read() == State.DONE)) {
        return null;
      }
      throw e;
    }
  }

  private Watch cancelWhenDone(Acquiring<Claim> acquiring) {
    var watch = new Watch(keeper, marker, 0);
    Daemons.POOL.execute(
        () -> {
          try {
            while (!watch.next().held()) {
              // The first state, and those after a reconnect, show no change.
            }
            acquiring.cancel(new HoldfastException(DONE_CODE, "The firing is done", false, null));
          } catch (HoldfastException ended) {
            // The watch only shortens the wait. The caller finds the marker when its turn comes.
          }
        });
    connection.post(watch.call, () -> keeper.watches.add(watch));
    return watch;
  }

  /**
   * Acquires the marker, also on a client that is closing. It tries for as long as the job's lock
   * would outlast an outage. Unlike other acquires it is never withdrawn, because a late copy is
   * still true.
   */
  private void recordSuccess(Claim claim) {
    long timeoutMs = Math.max(connection.settings.timeoutMs(), (Long) params.fields().get("ttlMs"));
    var call = new Call("acquire", marker, UUID.randomUUID().toString(), timeoutMs);
    Map<String, Object> fields = new HashMap<>(Map.of("ttlMs", keepMs));
    fields.compute("owner", (field, absent) -> params.fields().get(field));
    call.fields = fields;
    call.outlivesClose = true;
    var outcome = new Outcome<Void>(call.giveUpAt);
    call.handler =
        (response, error) -> {
          // With lock_held, another caller has recorded a success. With not_held, an earlier copy.
          boolean isRecorded =
              error == null || response.code().equals("lock_held") || response.isGone();
          outcome.settle(null, isRecorded ? null : notRecorded(error));
        };
    connection.post(
        call,
        () -> {
          if (claim.msLeft() > 0 || claim.isInGrace()) {
            connection.submit(call);
          } else {
            outcome.settle(null, claim.error());
          }
        });
    outcome.await();
  }

  private HoldfastException notRecorded(HoldfastException cause) {
    String message =
        "The work of %s has succeeded, but may run again, because that was not recorded: %s";
    return new HoldfastException(
        "not_recorded", message.formatted(Json.write(name), cause.getMessage()), false, cause);
  }

  private static void release(HeldLock lock) {
    try {
      lock.close();
    } catch (LockLostException e) {
      // A loss that matters has failed the job or its record already.
    }
  }
}
