package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.Endpoint;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Invalid arguments are named, and secrets are not shown. */
class ArgumentsTest extends Scripted {
  private static void assertRejected(String cause, Executable call) {
    var error = assertThrows(HoldfastException.class, call);
    assertEquals("bad_request", error.code());
    assertTrue(error.getMessage().contains(cause), error.getMessage());
    assertFalse(error.getMessage().contains("secret"), error.getMessage());
  }

  @Test
  void options() {
    var request = client.lock("a");
    Map<String, Object> cycle = new HashMap<>();
    cycle.put("self", List.of(cycle));
    assertRejected("ttl", () -> request.ttl(Duration.ofMillis(999)));
    assertRejected("ttl", () -> request.ttl(Duration.ofSeconds(Long.MAX_VALUE)));
    assertRejected("waitUpTo", () -> request.waitUpTo(Duration.ofNanos(-1)));
    assertRejected("permits", () -> request.semaphore(2, 3));
    assertRejected("either", () -> request.shared().semaphore(2));
    assertRejected("Duration", () -> request.metadata(Map.of("a", HOUR)));
    assertRejected("NaN", () -> request.metadata(Map.of("a", Double.NaN)));
    assertRejected("itself", () -> request.metadata(cycle));
    assertRejected("1024", () -> request.metadata(Map.of("a", "é".repeat(512))));
    assertRejected("surrogate", () -> client.lock("a\ud800"));
    assertRejected("twice", () -> client.lockAll(List.of("a", "a")));
    assertRejected("apiKey", () -> Holdfast.builder(server.url()).apiKey("secret\r\nHost: other"));
  }

  @Test
  void urls() {
    for (String url :
        List.of(
            "",
            "host:7420",
            "ftp://host",
            "http://a,b",
            "http://host:99999",
            "http://me:secret@host",
            "http://host?key=secret",
            "http://me:secret @host")) {
      assertRejected("URL", () -> Holdfast.connect(url));
    }
    assertEquals(
        new Endpoint(true, "my_host", "my_host", 443, "/locks"),
        Endpoint.parse("wss://my_host/locks/v1/ws/"));
    assertEquals(
        new Endpoint(false, "[::1]:7420", "::1", 7420, ""), Endpoint.parse("HTTP://[::1]:7420/"));
  }

  @Test
  void aCommaSeparatesUrlsOnlyBeforeAScheme() {
    Map.of(
            "http://a:1,http://b:2", "[http://a:1, http://b:2]",
            "http://a/x/ , WSS://b/x", "[http://a/x, https://b/x]",
            "http://a/x,y", "[http://a/x,y]",
            "http://a/#x,http://b", "[http://a]")
        .forEach((given, urls) -> assertEquals(urls, Endpoint.parseList(given).toString()));
  }

  @Test
  void handles() throws Exception {
    assertRejected("JSON", () -> Handle.fromJson("{\"lockToken\":secret}"));
    assertRejected("lockToken", () -> Handle.fromJson("[]"));
    assertRejected(
        "pendingTtlMs",
        () -> Handle.fromJson("{\"name\":\"a\",\"lockToken\":\"secret\",\"pendingTtlMs\":\"5\"}"));
    var lock = hold(HOUR_MS);
    var handle = lock.detach();
    assertEquals(handle.toJson(), Handle.fromJson("\uFEFF" + handle.toJson() + "\r\n").toJson());
    assertFalse(List.of(client, lock, handle).toString().contains(lock.lockToken()));
  }
}
