package dev.holdfast;

import static java.util.Objects.requireNonNull;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;

/**
 * A client of one Holdfast service. It is thread-safe, and all its calls share one WebSocket.
 *
 * <pre>{@code
 * try (var client = Holdfast.connect("http://127.0.0.1:7420");
 *     var lock = client.lock("order-1").waitUpTo(Duration.ofSeconds(5)).acquire()) {
 *   save(order, lock.fencingToken());
 * }
 * }</pre>
 *
 * The client can't stop work that ignores {@link Held#lost}. Pass the fencing token to the
 * resource, which must reject lower tokens than it has seen.
 *
 * <p>The client has its own daemon threads, and neither uses the common pool nor pins virtual
 * threads. A callback, token function or log handler that blocks delays neither renewals nor the
 * loss signal. After 30 seconds without a lock, call or watch, it closes its socket and ends its
 * threads until the next call. It ignores the JVM's proxy settings.
 *
 * <p>It survives an {@link OutOfMemoryError} in one of its threads, and a call that was hit throws
 * {@link UnavailableException}. But while the heap stays full or no thread can start, it can
 * neither renew nor signal a loss, so only {@link Held#isHeld} and the fencing token protect you. A
 * class that failed to initialize can stay unusable, so consider -XX:+ExitOnOutOfMemoryError.
 *
 * <p>It logs to the {@link System.Logger} "dev.holdfast": warnings, and each retry at DEBUG. During
 * the JVM's shutdown java.util.logging drops its handlers, so warnings then go to SLF4J if the
 * application uses it, and otherwise to standard error.
 */
public final class Holdfast implements AutoCloseable {
  final Connection connection;
  private final Settings settings;
  private final Keeper keeper;

  private Holdfast(Settings settings) {
    this.settings = settings;
    keeper = new Keeper(settings);
    connection = keeper.connection;
  }

  /**
   * Returns a client that connects at its first call, to one of the nearest servers. Each string
   * may list several URLs, separated by commas.
   */
  public static Holdfast connect(String... urls) {
    return builder(urls).connect();
  }

  /** Like {@link #connect}, with options. */
  public static Builder builder(String... urls) {
    return new Builder(urls);
  }

  /**
   * Returns a client that is configured like the commands: by HOLDFAST_URL, HOLDFAST_API_KEY,
   * HOLDFAST_CLUSTER_ID and HOLDFAST_CA. This client alone trusts that authority, besides the
   * JVM's.
   */
  public static Holdfast fromEnv() {
    return fromEnv(UnaryOperator.identity());
  }

  /** Like {@link #fromEnv()}, with options that win, such as {@code builder -> builder.ttl(…)}. */
  public static Holdfast fromEnv(UnaryOperator<Builder> options) {
    String missing = "HOLDFAST_URL is not set; example: http://127.0.0.1:7420";
    Builder builder =
        Environment.read("HOLDFAST_URL", Holdfast::builder)
            .orElseThrow(() -> HoldfastException.badRequest(missing));
    return options.apply(builder).completeFromEnv().connect();
  }

  /** Describes a lock. Nothing is held until {@link LockRequest#acquire}. */
  public LockRequest<HeldLock> lock(String name) {
    return LockRequest.ofOne(keeper, null, name);
  }

  /** Describes locks that are acquired all or none, in an order that prevents deadlocks. */
  public LockRequest<LockGroup> lockAll(Collection<String> names) {
    return LockRequest.ofAll(keeper, null, names);
  }

  /** Acquires a lock for a fixed time of at most 24 hours, or returns nothing if it is held. */
  public Optional<Lease> tryLease(String name, Duration duration) {
    return Lease.tryAcquire(keeper, name, duration);
  }

  /** Opens a session with the client's owner. */
  public Session session(Duration ttl) {
    var params = new Params(settings.fieldsWithTtl(Checks.ttl(ttl)), 0, Limits.FOREVER_MS, null);
    return keeper.acquire("", params, claim -> new Session(keeper, claim));
  }

  /**
   * Takes over a lock that a client has detached. This uses up the handle, so only one adopter gets
   * the lock. After a timeout or an interrupt, the lock is either released or can still be adopted.
   *
   * @throws LockLostException if the lock has ended, or another adopter came first
   */
  public HeldLock adopt(Handle handle) {
    return Adopting.adopt(keeper, handle, Limits.FOREVER_MS);
  }

  /** Like {@link #adopt(Handle)}, with a {@link LockRequest#maxHold} that counts from this call. */
  public HeldLock adopt(Handle handle, Duration maxHold) {
    return Adopting.adopt(keeper, handle, Checks.maxHold(maxHold));
  }

  /** Reads the current state of a lock. */
  public LockState get(String name) {
    return LockState.of(query("get", name, Map.of()));
  }

  /** Returns whether the fencing token holds the lock at this moment. */
  public boolean verify(String name, long fencingToken) {
    return query("verify", name, Map.of("fencingToken", fencingToken)).flag("current");
  }

  /** Follows the state of a lock until the watch is closed. It outlasts any outage. */
  public Watch watch(String name) {
    return startWatch(name, 0);
  }

  /**
   * Like {@link #watch(String)}, but the watch ends with an {@link UnavailableException} once the
   * service has not confirmed the state for the timeout: 100 ms to 24 h.
   */
  public Watch watch(String name, Duration timeout) {
    return startWatch(
        name, Checks.millis("timeout", timeout, Limits.TIMEOUT_MIN_MS, Limits.TIMEOUT_MAX_MS));
  }

  private Watch startWatch(String name, long timeoutMs) {
    var watch = new Watch(keeper, Checks.name(name), timeoutMs);
    connection.post(watch.call, () -> keeper.watches.add(watch));
    return watch;
  }

  /** Lists held locks in no order, and reads each page when the stream needs it. */
  public Stream<LockState> list(String prefix) {
    return list(prefix, "", Limits.PAGE_LOCKS_MAX);
  }

  /** Like {@link #list(String)}. An empty owner matches all, and a page has 1 to 1,000 locks. */
  public Stream<LockState> list(String prefix, String owner, int pageSize) {
    Checks.string("prefix", prefix, Limits.NAME_BYTES_MAX);
    Checks.owner(owner);
    Checks.range("pageSize", pageSize, 1, Limits.PAGE_LOCKS_MAX);
    Map<String, Object> filter = Map.of("prefix", prefix, "owner", owner, "limit", pageSize);
    return Stream.iterate(
            page(filter, ""),
            Objects::nonNull,
            page -> page.has("nextCursor") ? page(filter, page.string("nextCursor")) : null)
        .flatMap(page -> page.list("locks").stream())
        .map(LockState::of);
  }

  /**
   * Ends all claims on a lock, and returns their number. It needs the right "admin". If the
   * response is lost, it throws "outcome_unknown", because a retry could evict the next holder.
   */
  public int forceRelease(String name, String reason) {
    return force(name, Map.of("reason", reasonOf(reason)));
  }

  /** Ends only the claim with this fencing token, or throws "not_held". */
  public int forceRelease(String name, String reason, long fencingToken) {
    Checks.range("fencingToken", fencingToken, 1, Long.MAX_VALUE);
    return force(name, Map.of("reason", reasonOf(reason), "fencingToken", fencingToken));
  }

  /**
   * Like {@link #close(Duration)} with two seconds. The leases of {@link Lease#expectRelease} get
   * five seconds.
   */
  @Override
  public void close() {
    keeper.close(
        Keeper.Ending.EXPIRE, Limits.GRACE_DEFAULT_MS, Limits.LEASE_GRACE_DEFAULT_MS, _ -> true);
  }

  /**
   * Fails open calls, signals the loss of all locks and sessions, and gives their holders up to
   * {@code grace} to release them. It waits up to the client's timeout for releases of leases that
   * the service has not confirmed yet. Later calls only wait for the first one.
   *
   * <p>It never shortens a lock. That of a campaign or a {@link HoldfastLock} is renewed until its
   * work ends. Any other that is still held is logged and left to expire with a full TTL, unless
   * its holder releases it. None of them keeps the JVM alive.
   *
   * <p>All that begins when the last running firing of {@link LockRequest#once} has ended. Until
   * then, it only ends elections, leaderships and other calls of {@code once}. If {@code grace}
   * ends first, it returns, and the client finishes closing after the firing. It does not wait for
   * a firing on the calling thread.
   */
  public void close(Duration grace) {
    keeper.close(Keeper.Ending.EXPIRE, graceMsOf(grace), graceMsOf(grace), _ -> true);
  }

  /**
   * Like {@link #close()}, but releases the locks and sessions that would be left to expire, even
   * if their holders are still working, and does not wait for those holders. Use it for a lock that
   * is held for the life of the process, or in a test.
   */
  public void closeReleasingLocks() {
    keeper.close(
        Keeper.Ending.RELEASE,
        Limits.GRACE_DEFAULT_MS,
        Limits.LEASE_GRACE_DEFAULT_MS,
        claim -> claim.isInBlock || !claim.needsRelease());
  }

  /** Like {@link #closeReleasingLocks()}, but first gives all holders {@code grace} to release. */
  public void closeReleasingLocks(Duration grace) {
    keeper.close(Keeper.Ending.RELEASE, graceMsOf(grace), graceMsOf(grace), _ -> true);
  }

  /**
   * Like {@link #close(Duration)}, but renews no lock after {@code grace}, so that even those of
   * campaigns expire. Running firings are lost at once. Holders can still release.
   */
  public void closeLeavingLocks(Duration grace) {
    keeper.close(Keeper.Ending.DISCONNECT, graceMsOf(grace), graceMsOf(grace), _ -> true);
  }

  @Override
  public String toString() {
    return "client of " + settings.endpoints();
  }

  private static long graceMsOf(Duration grace) {
    return Checks.millis("grace", grace, 0, Limits.TIMEOUT_MAX_MS);
  }

  private Message query(String op, String name, Map<String, Object> fields) {
    var call = new Call(op, Checks.name(name), "", settings.timeoutMs());
    call.fields = fields;
    return connection.query(call, response -> response);
  }

  private Message page(Map<String, Object> filter, String cursor) {
    var call = new Call("list", "", "", settings.timeoutMs());
    call.fields = new HashMap<>(filter);
    if (!cursor.isEmpty()) {
      call.fields.put("cursor", cursor);
    }
    return connection.query(call, response -> response);
  }

  private int force(String name, Map<String, Object> fields) {
    return (int) query("force", name, fields).number("released");
  }

  private static String reasonOf(String reason) {
    return Checks.string("reason", reason, Limits.LABEL_BYTES_MAX);
  }

  /** The options of a client. */
  public static final class Builder {
    private final List<Endpoint> endpoints;

    /** Null until a key or a token function is set. */
    private Credentials credentials;

    private SSLContext tls;
    private long timeoutMs = Limits.TIMEOUT_DEFAULT_MS;
    private long ttlMs = Limits.TTL_DEFAULT_MS;
    private String owner;
    private String clusterId = "";
    private Observer observer;
    private boolean earlyRelease = true;

    /** Tests can't wait for minutes. */
    long continueAfterMs = Limits.CONTINUE_AFTER_MS;

    private Builder(String... urls) {
      if (urls.length == 0) {
        throw HoldfastException.badRequest("A client needs at least one URL");
      }
      try {
        endpoints =
            Stream.of(urls)
                .flatMap(url -> Endpoint.parseList(requireNonNull(url, "url").strip()).stream())
                .distinct()
                .toList();
      } catch (IllegalArgumentException e) {
        throw HoldfastException.badRequest(e.getMessage());
      }
    }

    public Builder apiKey(String apiKey) {
      String key = Checks.key("apiKey", apiKey);
      credentials = new Credentials(() -> key, false);
      return this;
    }

    /**
     * Sets a function that returns the current access token. The client calls it for each attempt
     * to connect, also concurrently, so it should cache its token.
     */
    public Builder token(Callable<String> token) {
      credentials = new Credentials(requireNonNull(token, "token"), true);
      return this;
    }

    /** Configures TLS, for example to trust a private certificate authority. */
    public Builder sslContext(SSLContext context) {
      tls = requireNonNull(context, "context");
      return this;
    }

    /** Sets how long a call may take beyond its wait. The default is 10 s. */
    public Builder timeout(Duration timeout) {
      timeoutMs = Checks.millis("timeout", timeout, Limits.TIMEOUT_MIN_MS, Limits.TIMEOUT_MAX_MS);
      return this;
    }

    /** Sets the default of {@link LockRequest#ttl}, which is otherwise 30 s. */
    public Builder ttl(Duration ttl) {
      ttlMs = Checks.ttl(ttl);
      return this;
    }

    /**
     * Sets the default of {@link LockRequest#owner}, and the owner of sessions and leases. By
     * default it is HOLDFAST_OWNER, or names this process, as in "orders@web-2:4711". An empty
     * label turns that off.
     */
    public Builder owner(String label) {
      owner = Checks.owner(label);
      return this;
    }

    /**
     * Pins the id of the cluster, so the client never uses another. Without it, the client takes an
     * embedded server only if all its URLs lead there. It keeps to the first cluster that it finds,
     * until its URLs have led only to others for 30 seconds.
     */
    public Builder clusterId(String id) {
      clusterId = Checks.clusterId(id);
      return this;
    }

    /** Reports the client's acquires, and how their locks end, as HoldfastTelemetry does. */
    public Builder observer(Observer observer) {
      this.observer = requireNonNull(observer, "observer");
      return this;
    }

    /**
     * With false, a release returns only once it is on disk. By default it returns when the service
     * has decided it, and a close or the JVM's exit waits for the rest.
     */
    public Builder earlyRelease(boolean isOn) {
      earlyRelease = isOn;
      return this;
    }

    /** See {@link Holdfast#connect}. */
    public Holdfast connect() {
      requireJson();
      // An invalid value fails here, and not on the client's threads.
      ProcessOwner.fromEnvironment();
      return new Holdfast(
          new Settings(
              endpoints,
              Objects.requireNonNullElse(credentials, new Credentials(() -> "", false)),
              tls,
              timeoutMs,
              ttlMs,
              owner,
              clusterId,
              observer,
              earlyRelease,
              continueAfterMs));
    }

    private Builder completeFromEnv() {
      if (credentials == null) {
        credentials = Environment.credentials();
      }
      if (clusterId.isEmpty()) {
        var _ = Environment.read("HOLDFAST_CLUSTER_ID", this::clusterId);
      }
      if (tls == null) {
        tls = Environment.tls().orElse(null);
      }
      return this;
    }

    /** On the client's own threads, a missing library would look like a silent server. */
    private static void requireJson() {
      try {
        var _ = Json.write(Link.PING);
      } catch (LinkageError e) {
        throw new IllegalStateException(
            "Holdfast needs tools.jackson.core:jackson-core 3 on the class path: " + e, e);
      }
    }
  }
}
