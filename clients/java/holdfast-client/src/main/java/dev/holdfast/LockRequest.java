package dev.holdfast;

import static dev.holdfast.HoldfastException.badRequest;
import static java.util.Objects.requireNonNull;

import dev.holdfast.internal.Limits;
import java.time.Duration;
import java.util.Collection;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * The options of an acquire. A request is immutable: each option returns a new one. Threads may
 * share a request, and each acquire makes a claim of its own. Only {@link #asLock} is re-entrant.
 */
public final class LockRequest<T extends Held> {
  private static final long UNSET = -1;

  private interface Target<T extends Held> {
    Keeper keeper();

    T acquire(Params params);

    Observer.Subject subject(Params params);

    default HoldfastLock asLock(LockRequest<T> request) {
      throw badRequest("asLock needs a single lock, not a group");
    }

    default Firing firing(Params params) {
      throw badRequest("once needs a single lock, not a group");
    }
  }

  private record One(Keeper keeper, String name) implements Target<HeldLock> {
    @Override
    public HeldLock acquire(Params params) {
      return keeper.acquire(name, params, HeldLock::new);
    }

    @Override
    public Observer.Subject subject(Params params) {
      String kind = params.fields().containsKey("standby") ? "leadership" : "lock";
      return new Observer.Subject(kind, List.of(name), null);
    }

    @Override
    public HoldfastLock asLock(LockRequest<HeldLock> request) {
      return new HoldfastLock(keeper, name, request);
    }

    @Override
    public Firing firing(Params params) {
      return new Firing(keeper, name, params);
    }
  }

  private record All(Keeper keeper, List<String> names) implements Target<LockGroup> {
    @Override
    public LockGroup acquire(Params params) {
      return new GroupAcquiring(keeper, names, params).await();
    }

    @Override
    public Observer.Subject subject(Params params) {
      String kind = params.fields().containsKey("standby") ? "leadership" : "group";
      return new Observer.Subject(kind, names, null);
    }
  }

  private final Target<T> target;
  private final Params params;

  private LockRequest(Target<T> target, Params params) {
    this.target = target;
    this.params = params;
  }

  static LockRequest<HeldLock> ofOne(Keeper keeper, Claim session, String name) {
    return of(keeper, session, new One(keeper, Checks.name(name)));
  }

  static LockRequest<LockGroup> ofAll(Keeper keeper, Claim session, Collection<String> given) {
    List<String> names = given.stream().map(Checks::name).toList();
    if (names.isEmpty() || new HashSet<>(names).size() < names.size()) {
      throw badRequest("lockAll needs at least one name, and none twice");
    }
    return of(keeper, session, new All(keeper, names));
  }

  private static <T extends Held> LockRequest<T> of(
      Keeper keeper, Claim session, Target<T> target) {
    Settings settings = keeper.connection.settings;
    Map<String, Object> fields = settings.fieldsWithTtl(session == null ? settings.ttlMs() : 0);
    var request = new LockRequest<>(target, new Params(fields, UNSET, Limits.FOREVER_MS, session));
    return session == null ? request : request.with("sessionId", session.grant.token);
  }

  /** Sets how long the service keeps the lock after the last renewal: 1 s to 24 h. */
  public LockRequest<T> ttl(Duration ttl) {
    if (params.session() != null) {
      throw badRequest("A lock in a session has the session's ttl");
    }
    return with("ttlMs", Checks.ttl(ttl));
  }

  /** Sets how long to wait for a lock that is held. For a group, this is the total time. */
  public LockRequest<T> waitUpTo(Duration wait) {
    return new LockRequest<>(
        target, params.withWait(Checks.millis("waitUpTo", wait, 0, Limits.FOREVER_MS)));
  }

  /**
   * Sets for how long after its grant the lock renews itself. It is lost at most one TTL later, so
   * a thread that hangs or ends can't keep it. With zero it lasts for one TTL.
   */
  public LockRequest<T> maxHold(Duration maxHold) {
    if (params.session() != null) {
      throw badRequest("A lock in a session can't have a maxHold");
    }
    return new LockRequest<>(target, params.withMaxHold(Checks.maxHold(maxHold)));
  }

  /** Holds the lock together with other shared holders. */
  public LockRequest<T> shared() {
    return withMode("shared");
  }

  /** Acquires one of a semaphore's permits. All clients must use the same limit: 1 to 10,000. */
  public LockRequest<T> semaphore(int limit) {
    return semaphore(limit, 1);
  }

  /** Acquires several of a semaphore's permits at once. */
  public LockRequest<T> semaphore(int limit, int permits) {
    Checks.range("limit", limit, 1, Limits.SEMAPHORE_LIMIT_MAX);
    Checks.range("permits", permits, 1, limit);
    return withMode("semaphore").with("limit", limit).with("permits", permits);
  }

  /** Sets a label for people who look at the lock, of at most 256 bytes. */
  public LockRequest<T> owner(String owner) {
    return with("owner", Checks.owner(owner));
  }

  /** Attaches maps, collections, strings, numbers and booleans: at most 1,024 bytes as JSON. */
  public LockRequest<T> metadata(Map<String, ?> metadata) {
    return with("metadata", Checks.metadata(metadata));
  }

  /** Sets how long nobody gets the lock after it was lost: at most 5 minutes. */
  public LockRequest<T> lockDelay(Duration delay) {
    return with("lockDelayMs", Checks.millis("lockDelay", delay, 0, Limits.LOCK_DELAY_MAX_MS));
  }

  /**
   * Acquires the lock. A call that throws leaves nothing held.
   *
   * @throws LockHeldException if the lock is held, after the wait if there is one
   * @throws HoldfastException with the code "cancelled" if the thread is interrupted, which it
   *     stays
   */
  public T acquire() {
    return acquire(params.waitMs() == UNSET ? params.withWait(0) : params);
  }

  private T acquire(Params given) {
    Connection connection = target.keeper().connection;
    if (connection.settings.observer() == null) {
      return target.acquire(given);
    }
    return Report.acquire(
        connection,
        target.subject(given),
        given.fields(),
        fields -> target.acquire(given.withFields(fields)));
  }

  /** Like {@link #acquire}, but returns nothing if the lock is held. */
  public Optional<T> tryAcquire() {
    try {
      return Optional.of(acquire());
    } catch (LockHeldException e) {
      return Optional.empty();
    }
  }

  /** Like {@link #acquire}, but waits without a limit by default. The lock is a leadership. */
  public T elect() {
    return acquire(with("standby", true).patientParams());
  }

  /**
   * Runs {@code leader} on this thread for each leadership that {@link #elect} wins, and then
   * releases the lock. A loss interrupts the leader, and once it has returned or thrown, the
   * campaign joins the queue again. If the leader returns or throws without a loss, so does this
   * method. If the application has interrupted a leader, its loss ends the campaign with an {@link
   * InterruptedException}.
   *
   * @throws HoldfastException with the code "closed" when the client is closed
   */
  public <E extends Exception> void campaign(Leader<? super T, E> leader)
      throws E, InterruptedException {
    campaign(new CompletableFuture<Void>(), leader);
  }

  /**
   * Like {@link #campaign(Leader)}, but returns once {@code stop} has completed in any way. That
   * interrupts the leader and completes its {@link Held#ended}. The lock stays held until the
   * leader has returned or thrown.
   */
  public <E extends Exception> void campaign(CompletableFuture<?> stop, Leader<? super T, E> leader)
      throws E, InterruptedException {
    requireNonNull(stop, "stop");
    requireNonNull(leader, "leader");
    new Campaign<T, E>(this::elect, target.keeper().connection, stop, leader).run();
  }

  /**
   * Returns a re-entrant {@link java.util.concurrent.locks.Lock} with these options. Its methods
   * replace {@link #waitUpTo}. A group can't be one.
   */
  public HoldfastLock asLock() {
    return target.asLock(this);
  }

  /**
   * Runs {@code job} on this thread for the firing that {@code key} names, such as its scheduled
   * time, unless a caller in any process has done so successfully. The service remembers a success
   * for 24 hours, and longer while it is among the job's last 100 firings.
   *
   * <p>The first caller runs the job under this lock. The others wait, by default without a limit,
   * and return as soon as it has succeeded. If it throws, returns with its interrupt status set,
   * loses the lock or dies, the next caller runs it. Firings of one name don't overlap.
   *
   * @return false if another caller has run the firing
   * @throws HoldfastException with the code "not_recorded" if the success can't be recorded. Such a
   *     firing can run again, like one whose process dies right after its job
   */
  public <E extends Exception> boolean once(String key, Job<E> job) throws E {
    return once(key, new CompletableFuture<Void>(), job);
  }

  /**
   * Like {@link #once(String, Job)}, but is cancelled once {@code stop} has completed in any way.
   * That ends the wait, or interrupts the job once, which has then failed whatever it returns. The
   * lock's checks, such as {@link Held#assertHeld} and {@link Held#lost}, report it, but the lock
   * stays held until the job has ended. This call clears that interrupt before it ends.
   *
   * @throws HoldfastException with the code "cancelled" after the stop
   */
  public <E extends Exception> boolean once(String key, CompletableFuture<?> stop, Job<E> job)
      throws E {
    Params firing = with("firing", Checks.firing(key)).patientParams();
    return target.firing(firing).run(requireNonNull(stop, "stop"), requireNonNull(job, "job"));
  }

  /**
   * Like {@link #once(String, Job)}, but remembers a success only for {@code keep}: 1 s to 24 h.
   */
  public <E extends Exception> boolean once(String key, Duration keep, Job<E> job) throws E {
    return once(key, keep, new CompletableFuture<Void>(), job);
  }

  /** Combines {@link #once(String, Duration, Job)} with a {@code stop}. */
  public <E extends Exception> boolean once(
      String key, Duration keep, CompletableFuture<?> stop, Job<E> job) throws E {
    long keepMs = Checks.millis("keep", keep, Limits.TTL_MIN_MS, Limits.TTL_MAX_MS);
    return with("keepMs", keepMs).once(key, stop, job);
  }

  Message options() {
    return new Message(params.fields());
  }

  private Params patientParams() {
    return params.waitMs() == UNSET ? params.withWait(Limits.FOREVER_MS) : params;
  }

  private LockRequest<T> withMode(String mode) {
    if (!params.fields().getOrDefault("mode", mode).equals(mode)) {
      throw badRequest("A lock is either shared or a semaphore");
    }
    return with("mode", mode);
  }

  private LockRequest<T> with(String field, Object value) {
    Map<String, Object> changed = new LinkedHashMap<>(params.fields());
    changed.put(field, value);
    return new LockRequest<>(target, params.withFields(changed));
  }
}
