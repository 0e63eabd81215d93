package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * Runs one firing of a job: an acquire that names the firing, the job, and a release with its
 * outcome. The service keeps the record. It runs on the caller's thread.
 */
final class Firing {
  private final Keeper keeper;
  private final String name;
  private final Params params;

  /** The fields of {@code params} name the firing. */
  Firing(Keeper keeper, String name, Params params) {
    if (params.session() != null || params.fields().containsKey("mode")) {
      throw HoldfastException.badRequest("once needs an exclusive lock outside a session");
    }
    this.keeper = keeper;
    this.name = name;
    this.params = params;
  }

  /** Returns false if another caller has run the firing. */
  <E extends Exception> boolean run(CompletableFuture<?> stop, Job<E> job) throws E {
    // Completing this removes the callbacks from the stop, which may outlast many firings.
    var over = new CompletableFuture<Void>();
    try (var scope =
        InterruptScope.onStop(stop, CompletableFuture.anyOf(stop, over).handle((_, _) -> null))) {
      return takeTurn(stop, job);
    } catch (Exception e) {
      boolean isInterrupt =
          e instanceof InterruptedException
              || (e instanceof HoldfastException own && own.code().equals("cancelled"));
      if (isInterrupt && stop.isDone()) {
        throw HoldfastException.stopped(name, e);
      }
      throw e;
    } finally {
      over.complete(null);
    }
  }

  private <E extends Exception> boolean takeTurn(CompletableFuture<?> stop, Job<E> job) throws E {
    long waitUntil = now() + params.waitMs();
    while (true) {
      HeldLock lock = acquireUnlessDone(params.withWait(Math.max(0, waitUntil - now())));
      if (lock == null) {
        return false;
      }
      Claim claim = lock.claim;
      String outcome = "failed";
      try {
        // After a pause of this process, the lock may be gone before the job has begun.
        if (claim.msLeft() > 0) {
          claim.grant.outcome = "failed";
          runToItsEnd(stop, job, lock);
          outcome = "not_recorded";
          recordSuccess(lock);
          outcome = "completed";
          return true;
        }
      } finally {
        release(lock);
        if (claim.hold != null) {
          claim.hold.report().done(claim.loss() == null ? outcome : "lock_lost");
        }
      }
    }
  }

  /** Returns null if the firing has succeeded. */
  private HeldLock acquireUnlessDone(Params given) {
    try {
      if (keeper.connection.settings.observer() == null) {
        return keeper.acquire(name, given, HeldLock::new);
      }
      return Report.acquire(
          keeper.connection,
          new Observer.Subject("firing", List.of(name), (String) given.fields().get("firing")),
          given.fields(),
          fields -> keeper.acquire(name, given.withFields(fields), HeldLock::new));
    } catch (HoldfastException e) {
      if (e.code().equals("already_succeeded")) {
        return null;
      }
      throw e;
    }
  }

  /** Throws if the job was told to stop, whatever it has made of that. */
  private static <E extends Exception> void runToItsEnd(
      CompletableFuture<?> stop, Job<E> job, HeldLock lock) throws E {
    var jobs = InterruptScope.JOBS.get();
    try (var scope = lock.makeCurrent()) {
      lock.jobThread = Thread.currentThread();
      jobs.add(lock);
      if (stop.isDone() || lock.isCancelled()) {
        throw HoldfastException.interrupted();
      }
      job.run(lock);
    } catch (LockLostException e) {
      if (e.reason().equals("cancelled") && lock.isCancelled()) {
        throw HoldfastException.interrupted();
      }
      throw e.workReturned() ? e.passedOn() : e;
    } finally {
      // The job may have seen its stop before the interrupt came.
      if (stop.isDone() || lock.isCancelled()) {
        lock.cancel();
      }
      jobs.remove(lock);
      lock.jobThread = null;
    }
    if (lock.claim.msLeft() == 0) {
      throw lock.claim.error().afterReturn();
    } else if (lock.isCancelled()) {
      throw HoldfastException.interrupted();
    }
  }

  /** Tries for as long as the job's lock would outlast an outage, also on a closed client. */
  private void recordSuccess(HeldLock lock) {
    Claim claim = lock.claim;
    Connection connection = keeper.connection;
    long timeoutMs = Math.max(connection.settings.timeoutMs(), (Long) params.fields().get("ttlMs"));
    lock.completeEnded();
    var outcome = new Outcome<Void>(now() + timeoutMs);
    connection.loop.post(
        () -> claim.recordSuccess(timeoutMs, outcome),
        () -> {
          claim.drop();
          outcome.settle(
              null, HoldfastException.notRecorded(name, UnavailableException.failedTask()));
        });
    try {
      outcome.await();
    } catch (LockLostException e) {
      throw e.afterReturn();
    }
  }

  private static void release(HeldLock lock) {
    try {
      lock.close();
    } catch (LockLostException e) {
      // A loss that matters has failed the job or its record already.
    }
  }
}
