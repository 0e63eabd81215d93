package dev.holdfast.player;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.holdfast.Held;
import dev.holdfast.HeldLock;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastException;
import dev.holdfast.LockRequest;
import dev.holdfast.internal.Json;
import dev.holdfast.opentelemetry.HoldfastTelemetry;
import dev.holdfast.shedlock.HoldfastLockProvider;
import dev.holdfast.spring.HoldfastLockRegistry;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;

/** Plays the steps of test/conformance/telemetry/player.ts with the Java client. */
public final class Player {
  private record Step(Map<?, ?> fields) {
    String text(String field) {
      return (String) fields.get(field);
    }

    /** Returns null if the step lacks the field. */
    Duration time(String field) {
      return fields.get(field) instanceof Number ms ? Duration.ofMillis(ms.longValue()) : null;
    }

    List<?> list(String field) {
      return fields.get(field) instanceof List<?> list ? list : List.of();
    }
  }

  private final Sdk sdk = new Sdk();
  private final List<String> results = new ArrayList<>();
  private final List<String> lockTokens = new ArrayList<>();
  private final String apiKey;
  private final Holdfast client;
  private Function<String, LockRequest<HeldLock>> locks;

  private Player(String url, String apiKey) {
    this.apiKey = apiKey;
    var builder = Holdfast.builder(url).apiKey(apiKey).timeout(Duration.ofMinutes(2));
    client = builder.observer(new HoldfastTelemetry(sdk.openTelemetry)).connect();
    locks = client::lock;
    // A new JVM is slow, and some cases have short TTLs.
    var _ = client.get("before");
  }

  public static void main(String[] args) throws Exception {
    var player = new Player(args[0], args[1]);
    var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line; (line = in.readLine()) != null; ) {
      System.out.println(Json.write(player.playCase((List<?>) Json.read(line))));
    }
  }

  private Map<String, Object> playCase(List<?> steps) throws InterruptedException {
    results.clear();
    if (!steps.isEmpty()) {
      var span = sdk.start("case");
      try (var scope = span.makeCurrent()) {
        play(steps, null);
      }
      sdk.setFault("", null);
      span.end();
    }
    Map<String, Object> report =
        new HashMap<>(Map.of("results", results, "lockTokens", lockTokens));
    report.put("spans", sdk.spans());
    report.put("points", sdk.points());
    return report;
  }

  private void play(List<?> steps, Held held) throws InterruptedException {
    if (held instanceof HeldLock lock) {
      lockTokens.add(lock.lockToken());
    }
    for (Object fields : steps) {
      var step = new Step((Map<?, ?>) fields);
      switch (step.text("op")) {
        case "session" -> {
          try (var session = client.session(Duration.ofMinutes(1))) {
            locks = session::lock;
            play(step.list("inside"), null);
            locks = client::lock;
          }
        }
        case "span" -> sdk.start("query").end();
        case "sleep" -> Thread.sleep(step.time("ms"));
        case "fault" -> sdk.setFault(step.text("fault"), step.time("ms"));
        case "force" -> client.forceRelease(step.text("name"), "test");
        case "fail" -> throw new IllegalStateException(lockTokens + apiKey);
        case "assertHeld" -> held.assertHeld();
        case "awaitLoss" -> held.lost().join();
        default -> results.add(resultOf(step));
      }
    }
  }

  private String resultOf(Step step) throws InterruptedException {
    Duration time = step.time("cancelAfterMs");
    if (time != null) {
      CompletableFuture.delayedExecutor(time.toMillis(), MILLISECONDS)
          .execute(Thread.currentThread()::interrupt);
    }
    try {
      call(step, step.text("name"), step.list("inside"));
      return "ok";
    } catch (HoldfastException e) {
      if (step.fields.containsKey("throws")) {
        throw e;
      }
      var _ = Thread.interrupted();
      return e.code();
    } catch (IllegalStateException e) {
      return "failed";
    }
  }

  private void call(Step step, String name, List<?> inside) throws InterruptedException {
    switch (step.text("op")) {
      case "once" -> requestOf(step).once(step.text("key"), lock -> play(inside, lock));
      case "forget" -> requestOf(step).acquire();
      case "group" ->
          hold(
              client.lockAll(step.list("names").stream().map(String::valueOf).toList()).acquire(),
              inside);
      case "elect" -> hold(requestOf(step).elect(), inside);
      case "handOver" -> hold(client.adopt(requestOf(step).acquire().detach()), inside);
      case "spring" ->
          new HoldfastLockRegistry(client, "").executeLocked(name, () -> play(inside, null));
      case "shedlock" -> runWithShedLock(name, step.time("ttlMs"), inside);
      default -> hold(requestOf(step).acquire(), inside);
    }
  }

  private void runWithShedLock(String name, Duration atMost, List<?> inside) {
    Runnable job =
        () -> {
          try {
            if (!client.get(name).holders().isEmpty()) {
              results.add("held");
            }
            play(inside, null);
          } catch (InterruptedException e) {
            throw new AssertionError(e);
          }
        };
    new DefaultLockingTaskExecutor(new HoldfastLockProvider(client))
        .executeWithLock(job, new LockConfiguration(Instant.now(), name, atMost, Duration.ZERO));
  }

  private void hold(Held held, List<?> inside) throws InterruptedException {
    try (held;
        var scope = held.makeCurrent()) {
      play(inside, held);
    }
  }

  private LockRequest<HeldLock> requestOf(Step step) {
    LockRequest<HeldLock> request = locks.apply(step.text("name"));
    request = step.time("ttlMs") == null ? request : request.ttl(step.time("ttlMs"));
    request = step.time("waitMs") == null ? request : request.waitUpTo(step.time("waitMs"));
    request = step.time("maxHoldMs") == null ? request : request.maxHold(step.time("maxHoldMs"));
    return step.fields.get("limit") instanceof Number limit
        ? request.semaphore(limit.intValue())
        : request;
  }
}
