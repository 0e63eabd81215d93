package dev.holdfast.junit;

import static java.util.Objects.requireNonNull;

import dev.holdfast.Holdfast;
import java.lang.reflect.Constructor;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/**
 * A lock service on a real Holdfast server, which is empty at the start of each test.
 *
 * <pre>
 * &#64;RegisterExtension static HoldfastService service = new HoldfastService();
 * </pre>
 *
 * In a static field it keeps its URL and key until the JVM exits, so an application can outlive
 * tests and classes, as a cached Spring context does. That application loses its locks when a test
 * starts. Tests that share the field take turns, even if JUnit runs them in parallel. In an
 * instance field, each test has a service of its own, and they can run at the same time.
 *
 * <p>The first use starts "holdfast test-server", which ends with the JVM. The program is the one
 * in HOLDFAST_PROGRAM, or else holdfast on the PATH. Any thread may call the methods. They throw
 * {@link IllegalStateException} if the program is missing or rejects the call.
 */
public final class HoldfastService
    implements BeforeAllCallback, InvocationInterceptor, BeforeEachCallback, AfterEachCallback {
  private static final Duration POLL = Duration.ofMillis(10);

  /** JUnit calls both callbacks of a test on one thread. */
  private final ReentrantLock turn = new ReentrantLock();

  private final List<Holdfast> clientsOfTest = new ArrayList<>();

  /** The clients of the instance that a thread has constructed for its next test. */
  private final ThreadLocal<List<Holdfast>> clientsOfInstance =
      ThreadLocal.withInitial(ArrayList::new);

  /** Bound while JUnit constructs an instance, which it may do during another test. */
  private final ScopedValue<List<Holdfast>> constructing = ScopedValue.newInstance();

  private volatile boolean isShared;
  private Map<?, ?> opened;

  /** Starts nothing yet. */
  public HoldfastService() {}

  /** Returns the address, for an application that builds its own client. */
  public String url() {
    return (String) opened().get("url");
  }

  /** Returns the key that goes with {@link #url}. */
  public String apiKey() {
    return (String) opened().get("apiKey");
  }

  /**
   * Returns a new client. If a test or the constructor of its own instance makes it, the test's end
   * closes it without a wait.
   */
  public Holdfast client() {
    return client(UnaryOperator.identity());
  }

  /** Like {@link #client()}, with options such as {@code builder -> builder.timeout(…)}. */
  public synchronized Holdfast client(UnaryOperator<Holdfast.Builder> options) {
    Holdfast client = options.apply(Holdfast.builder(url()).apiKey(apiKey())).connect();
    constructing.orElse(clientsOfTest).add(client);
    return client;
  }

  /**
   * Waits until the lock has exactly these numbers of holders and waiters.
   *
   * @throws IllegalStateException at the timeout, or if the thread is interrupted
   */
  public void waitFor(String name, int holders, int waiters, Duration timeout) {
    long startedAt = System.nanoTime();
    while (true) {
      Map<?, ?> found = send("count", name);
      int holding = ((Number) found.get("holders")).intValue();
      int waiting = ((Number) found.get("waiters")).intValue();
      if (holding == holders && waiting == waiters) {
        return;
      }
      Duration waited = Duration.ofNanos(System.nanoTime() - startedAt);
      if (waited.compareTo(timeout) > 0 || Thread.currentThread().isInterrupted()) {
        throw new IllegalStateException(
            "after %d ms, \"%s\" has %d holders and %d waiters, not %d and %d"
                .formatted(waited.toMillis(), name, holding, waiting, holders, waiters));
      }
      LockSupport.parkNanos(POLL.toNanos());
    }
  }

  /**
   * Ends all claims on the lock as if their TTLs had passed. Their holders learn of it a moment
   * later.
   *
   * @throws IllegalStateException if nobody holds the lock within two seconds
   */
  public void expire(String name) {
    var _ = send("expire", name);
  }

  /** Cuts all connections, also new ones, until {@link #endOutage} or the test's end. */
  public void startOutage() {
    send("startOutage");
  }

  /** Lets clients connect again. */
  public void endOutage() {
    send("endOutage");
  }

  /** JUnit calls this only for an instance that several tests share. */
  @Override
  public void beforeAll(ExtensionContext context) {
    isShared = true;
    // An instance that exists by now serves all tests of its class.
    clientsOfInstance.remove();
  }

  @Override
  public <T> T interceptTestClassConstructor(
      Invocation<T> invocation,
      ReflectiveInvocationContext<Constructor<T>> constructor,
      ExtensionContext context)
      throws Throwable {
    return ScopedValue.where(constructing, clientsOfInstance.get()).call(invocation::proceed);
  }

  @Override
  public void beforeEach(ExtensionContext context) throws InterruptedException {
    turn.lockInterruptibly();
    if (isShared) {
      reset();
    }
    synchronized (this) {
      clientsOfTest.addAll(clientsOfInstance.get());
    }
    clientsOfInstance.remove();
  }

  @Override
  public synchronized void afterEach(ExtensionContext context) {
    // If another extension has failed first, JUnit has skipped beforeEach.
    if (!turn.isHeldByCurrentThread()) {
      return;
    }
    try {
      clientsOfTest.forEach(client -> client.closeLeavingLocks(Duration.ZERO));
      clientsOfTest.clear();
      if (opened != null) {
        send(isShared ? "endOutage" : "close");
      }
    } finally {
      turn.unlock();
    }
  }

  private synchronized void reset() {
    // These were made between tests, as for an application, so they stay open.
    clientsOfTest.clear();
    send("reset");
  }

  private void send(String command) {
    ServerProcess.shared().send(Map.of("command", command, "service", opened().get("service")));
  }

  private Map<?, ?> send(String command, String name) {
    requireNonNull(name, "name");
    return ServerProcess.shared()
        .send(Map.of("command", command, "service", opened().get("service"), "name", name));
  }

  private synchronized Map<?, ?> opened() {
    if (opened == null) {
      opened = ServerProcess.shared().send(Map.of("command", "open"));
    }
    return opened;
  }
}
