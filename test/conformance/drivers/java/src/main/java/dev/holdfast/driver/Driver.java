package dev.holdfast.driver;

import static java.nio.charset.StandardCharsets.UTF_8;

import dev.holdfast.Handle;
import dev.holdfast.Held;
import dev.holdfast.HeldLock;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastException;
import dev.holdfast.LockGroup;
import dev.holdfast.LockHeldException;
import dev.holdfast.LockLostException;
import dev.holdfast.LockRequest;
import dev.holdfast.LockState;
import dev.holdfast.Session;
import dev.holdfast.internal.Json;
import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Runs the commands of test/conformance/driver.ts with the Java client, each on its own thread. */
public final class Driver {
  private static final Map<Long, Object> OBJECTS = new ConcurrentHashMap<>();
  private static final Map<Long, Thread> THREADS = new ConcurrentHashMap<>();
  private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);

  private final Map<?, ?> command;
  private final Map<String, Object> response = new HashMap<>();

  private Driver(Map<?, ?> command) {
    this.command = command;
  }

  public static void main(String[] args) throws IOException {
    var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line; (line = in.readLine()) != null; ) {
      var driver = new Driver((Map<?, ?>) Json.read(line));
      Thread worker = Thread.ofPlatform().daemon().start(driver::work);
      THREADS.put(driver.number("id", 0), worker);
      Thread.startVirtualThread(() -> driver.respondAfter(worker));
    }
  }

  /** A lock is in use while the thread that acquired it lives, so that thread ends first. */
  private void respondAfter(Thread worker) {
    try {
      worker.join();
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
    response.put("id", command.get("id"));
    OUT.println(Json.write(response));
  }

  private void work() {
    try {
      response.put("result", perform(OBJECTS.get(number("target", 0))));
    } catch (IOException | GeneralSecurityException | RuntimeException e) {
      response.put("error", describeError(e));
    }
  }

  private Object perform(Object target) throws IOException, GeneralSecurityException {
    Holdfast client = target instanceof Holdfast holdfast ? holdfast : null;
    String name = string("name");
    return switch (string("op")) {
      case "acquire", "acquireAll" -> keep(request(target).acquire());
      case "try" -> request(target).tryAcquire().map(this::keep).orElse(null);
      case "elect" -> keep(request(target).elect());
      case "adopt" -> keep(adopt(client));
      case "campaign" -> keep(new Candidate(request(target)));
      case "nextLeadership" -> keep(((Candidate) target).nextLeadership());
      case "resign" -> run(((Candidate) target)::resign);
      case "work" -> keep(new Work());
      case "once" -> once(request(target), (Work) OBJECTS.get(number("work", 0)));
      case "started" -> keep(((Work) target).started.join());
      case "wasTold" -> ((Work) target).started.join().ended().isDone();
      case "endWork" -> ((Work) target).fails.complete((Boolean) command.get("fails"));
      case "renew" -> run(() -> renew((HeldLock) target));
      case "open" -> keep(open());
      case "session" -> keep(client.session(duration("ttlMs")));
      case "watch" -> keep(watch(client, name));
      case "next" -> describeState((LockState) ((Supplier<?>) target).get());
      case "get" -> describeState(client.get(name));
      case "verify" -> client.verify(name, number("fencingToken", 0));
      case "list" ->
          client
              .list(string("prefix"), string("owner"), (int) number("limit", 100))
              .map(Driver::describeState)
              .toList();
      case "forceRelease" ->
          has("fencingToken")
              ? client.forceRelease(name, string("reason"), number("fencingToken", 0))
              : client.forceRelease(name, string("reason"));
      case "remaining" -> ((Held) target).remaining().toMillis();
      case "assertHeld" -> run(((Held) target)::assertHeld);
      case "leaveBlock" -> run(((Held) target)::close);
      case "lost" -> ((Held) target).lost().join().reason();
      case "detach" -> Json.read(((HeldLock) target).detach().toJson());
      case "release" -> run(() -> release((Held) target));
      case "downgrade" -> run(((HeldLock) target)::downgrade);
      case "cancel" ->
          target instanceof Work work
              ? work.stop.complete(null)
              : run(THREADS.get(number("target", 0))::interrupt);
      case "close" -> run(() -> close(client));
      default -> throw new IllegalArgumentException("unknown op " + string("op"));
    };
  }

  private static Object run(Runnable action) {
    action.run();
    return null;
  }

  /** The suite expects a watch to report an invalid name when it is read. */
  private Supplier<LockState> watch(Holdfast client, String name) {
    try {
      var watch = has("timeoutMs") ? client.watch(name, duration("timeoutMs")) : client.watch(name);
      return watch::next;
    } catch (HoldfastException e) {
      return () -> {
        throw e;
      };
    }
  }

  private Holdfast open() throws IOException, GeneralSecurityException {
    var builder =
        Holdfast.builder(strings("urls").toArray(String[]::new))
            .apiKey(string("apiKey"))
            .timeout(duration("timeoutMs"));
    if (has("clusterId")) {
      builder.clusterId(string("clusterId"));
    }
    if (command.get("earlyRelease") instanceof Boolean isOn) {
      builder.earlyRelease(isOn);
    }
    if (has("tokenFile")) {
      builder.token(() -> Files.readString(Path.of(string("tokenFile"))));
    }
    if (has("caFile")) {
      var pem = new ByteArrayInputStream(Files.readAllBytes(Path.of(string("caFile"))));
      var authorities = KeyStore.getInstance("PKCS12");
      authorities.load(null, null);
      authorities.setCertificateEntry(
          "ca", CertificateFactory.getInstance("X.509").generateCertificate(pem));
      var trust = TrustManagerFactory.getInstance("PKIX");
      trust.init(authorities);
      var tls = SSLContext.getInstance("TLS");
      tls.init(null, trust.getTrustManagers(), null);
      builder.sslContext(tls);
    }
    return builder.connect();
  }

  private void close(Holdfast client) {
    if (Objects.equals(command.get("release"), false)) {
      client.closeLeavingLocks(duration("graceMs"));
    } else if (has("releaseLocks") && has("graceMs")) {
      client.closeReleasingLocks(duration("graceMs"));
    } else if (has("releaseLocks")) {
      client.closeReleasingLocks();
    } else if (has("graceMs")) {
      client.close(duration("graceMs"));
    } else {
      client.close();
    }
  }

  private boolean once(LockRequest<?> request, Work work) {
    String key = string("key");
    OBJECTS.put(number("id", 0), work);
    return has("keepMs")
        ? request.once(key, duration("keepMs"), work.stop, work)
        : request.once(key, work.stop, work);
  }

  private HeldLock adopt(Holdfast client) {
    Handle handle = Handle.fromJson(Json.write(command.get("handle")));
    return has("maxHoldMs") ? client.adopt(handle, duration("maxHoldMs")) : client.adopt(handle);
  }

  private void renew(HeldLock lock) {
    if (has("ttlMs") && has("metadata")) {
      lock.renew(duration("ttlMs"), metadata());
    } else if (has("ttlMs")) {
      lock.renew(duration("ttlMs"));
    } else if (has("metadata")) {
      lock.renew(metadata());
    } else {
      lock.renew();
    }
  }

  private void release(Held held) {
    if (!has("keepMs")) {
      held.release();
    } else if (held instanceof LockGroup group) {
      group.keep(duration("keepMs"));
    } else {
      ((HeldLock) held).keep(duration("keepMs"));
    }
  }

  private LockRequest<?> request(Object target) {
    LockRequest<?> request;
    if (target instanceof Session session) {
      request = has("names") ? session.lockAll(strings("names")) : session.lock(string("name"));
    } else {
      var client = (Holdfast) target;
      request = has("names") ? client.lockAll(strings("names")) : client.lock(string("name"));
    }
    for (Object option : command.keySet()) {
      request =
          switch ((String) option) {
            case "ttlMs" -> request.ttl(duration("ttlMs"));
            case "waitMs" -> request.waitUpTo(duration("waitMs"));
            case "lockDelayMs" -> request.lockDelay(duration("lockDelayMs"));
            case "shared" -> (Boolean) command.get("shared") ? request.shared() : request;
            case "limit" -> request.semaphore((int) number("limit", 0), (int) number("permits", 1));
            case "owner" -> request.owner(string("owner"));
            case "metadata" -> request.metadata(metadata());
            case "maxHoldMs" -> request.maxHold(duration("maxHoldMs"));
            default -> request;
          };
    }
    return request;
  }

  /** Stores the object for later commands, and returns its fencing tokens. */
  private List<Long> keep(Object created) {
    OBJECTS.put(number("id", 0), created);
    if (created instanceof LockGroup group) {
      return group.locks().stream().map(HeldLock::fencingToken).toList();
    }
    return created instanceof HeldLock lock ? List.of(lock.fencingToken()) : List.of();
  }

  private static Object describeState(LockState state) {
    List<?> holders =
        state.holders().stream()
            .map(holder -> Map.of("owner", holder.owner(), "fencingToken", holder.fencingToken()))
            .toList();
    return Map.of("name", state.name(), "queueLength", state.queueLength(), "holders", holders);
  }

  private static Object describeError(Exception e) {
    Map<String, Object> fields = new HashMap<>(Map.of("message", e.toString()));
    if (e instanceof HoldfastException error) {
      fields.put("code", error.code());
      fields.put("retryAfterMs", error.retryAfter().toMillis());
    }
    if (e instanceof LockLostException lost) {
      fields.put("reason", lost.reason());
      fields.put("workReturned", lost.workReturned());
    } else if (e instanceof LockHeldException held) {
      fields.put("queueLength", held.queueLength());
      held.holder().ifPresent(holder -> fields.put("owner", holder.owner()));
    }
    return fields;
  }

  private boolean has(String field) {
    return command.containsKey(field);
  }

  private String string(String field) {
    return Objects.toString(command.get(field), "");
  }

  private List<String> strings(String field) {
    return ((List<?>) command.get(field)).stream().map(String.class::cast).toList();
  }

  @SuppressWarnings("unchecked") // The keys of JSON objects are strings.
  private Map<String, ?> metadata() {
    return (Map<String, ?>) command.get("metadata");
  }

  private long number(String field, long absent) {
    return command.get(field) instanceof Number number ? number.longValue() : absent;
  }

  private Duration duration(String field) {
    return Duration.ofMillis(number(field, 0));
  }
}
