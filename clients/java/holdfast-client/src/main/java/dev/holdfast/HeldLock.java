package dev.holdfast;

import dev.holdfast.internal.Json;
import java.time.Duration;
import java.util.List;
import java.util.Map;

/** One claim on one lock. */
public final class HeldLock extends Held {
  final Claim claim;

  /** Whether a downgrade was sent, so that the lock may be shared by now. */
  volatile boolean mayBeDowngraded;

  /** Null unless the job of a firing is running under this lock. */
  volatile Thread jobThread;

  HeldLock(Claim claim) {
    super(List.of(claim));
    this.claim = claim;
  }

  public String name() {
    return claim.grant.name;
  }

  /** For a firing, it is also zero after its {@code stop}, and on the job's interrupted thread. */
  @Override
  public Duration remaining() {
    Duration remaining = super.remaining();
    return isCancelled() ? Duration.ZERO : remaining;
  }

  @Override
  public void assertHeld() {
    if (isCancelled() && claim.loss() == null) {
      throw new LockLostException(name(), "cancelled", null);
    }
    super.assertHeld();
  }

  @Override
  public InterruptScope interruptOnLoss() {
    // A second interrupt would cut into the cleanup of a job that was stopped.
    boolean isJobThread = Thread.currentThread().equals(jobThread);
    return new InterruptScope(lost(), () -> isJobThread && observers.cancellation != null);
  }

  /** Makes every check fail from now on. The claim goes on until its job has returned. */
  void cancel() {
    observers.cancellation = new LockLostException(name(), "cancelled", null);
    observers.signal();
  }

  /**
   * A library may set the interrupt status for a timeout and clear it again, so it counts only
   * while it is set, and only on the job's own thread.
   */
  boolean isCancelled() {
    Thread current = Thread.currentThread();
    return observers.cancellation != null || (current.equals(jobThread) && current.isInterrupted());
  }

  /**
   * Returns a number that rises with each grant. Pass it to the resource, which must reject lower
   * ones than it has seen.
   */
  public long fencingToken() {
    return claim.fencingToken;
  }

  /** Returns the secret that renews and releases this claim. */
  public String lockToken() {
    return claim.grant.token;
  }

  /** Returns whether {@link LockRequest#maxHold} ends its automatic renewals, or has ended them. */
  public boolean hasMaxHold() {
    return claim.renewals.hasMaxHold();
  }

  /**
   * Renews the lock now, also after {@link LockRequest#maxHold}. Like a release, this ignores
   * interrupts. A lock in a session can't be renewed alone.
   *
   * @throws LockLostException if it is not held
   */
  public void renew() {
    change(Map.of());
  }

  /**
   * Like {@link #renew()}, with a new TTL: 1 s to 24 h. It may apply even if this throws.
   *
   * @throws HoldfastException with the code "ttl_pending" if a late copy of an earlier renewal
   *     could shorten the TTL, and {@link LockRequest#maxHold} ends too soon to make up for that
   */
  public void renew(Duration ttl) {
    change(Map.of("ttlMs", Checks.ttl(ttl)));
  }

  /** Like {@link #renew()}, and replaces the {@link LockRequest#metadata}. */
  public void renew(Map<String, ?> metadata) {
    change(Map.of("metadata", Checks.metadata(metadata)));
  }

  /** Changes the TTL and the metadata in one renewal. */
  public void renew(Duration ttl, Map<String, ?> metadata) {
    change(Map.of("ttlMs", Checks.ttl(ttl), "metadata", Checks.metadata(metadata)));
  }

  /**
   * Like {@link #release}, but leaves the lock held for 1 s to 24 h from now, so that nobody
   * repeats the work. The JVM may exit meanwhile, and closing this object does nothing. Zero
   * releases the lock. A lock in a session can't be kept. It also works after {@link
   * Holdfast#close}, although the lock has signalled its loss.
   *
   * @throws UnavailableException if no response came; the lock may then end with its old TTL
   */
  public void keep(Duration time) {
    keepFor(time);
  }

  /** Makes an exclusive lock shared. Stop writing first: it may take effect even if this throws. */
  public void downgrade() {
    throwIfEnded(List.of(claim));
    mayBeDowngraded = true;
    Connection connection = claim.grant.connection;
    var call = new Call("downgrade", name(), lockToken(), connection.settings.timeoutMs());
    var outcome = new Outcome<Void>(call.giveUpAt);
    call.handler =
        (response, error) -> {
          if (response.isGone()) {
            claim.lose(response.code());
          }
          outcome.settle(null, claim.msLeft() > 0 ? error : claim.error());
        };
    connection.await(call, outcome, () -> connection.submit(call));
  }

  /**
   * Stops the renewals and leaves the lock held, also when this object is closed. A client must
   * call {@link Holdfast#adopt} before the TTL ends.
   */
  public Handle detach() {
    if (claim.session != null) {
      throw HoldfastException.sessionBound("detached");
    }
    var outcome = new Outcome<Handle>(claim.grant.connection.settings.giveUpAt());
    claim.grant.connection.loop.post(() -> claim.detach(outcome));
    return outcome.await();
  }

  @Override
  public String toString() {
    return "lock " + Json.write(name()) + " with fencing token " + fencingToken();
  }

  private void change(Map<String, Object> fields) {
    if (claim.session != null) {
      throw HoldfastException.sessionBound("renewed alone");
    }
    Connection connection = claim.grant.connection;
    long giveUpAt = connection.settings.giveUpAt();
    var change = new Renewals.Change(fields, giveUpAt, new Outcome<>(giveUpAt));
    connection.loop.post(() -> claim.renewals.add(change));
    change.outcome().await();
  }
}
