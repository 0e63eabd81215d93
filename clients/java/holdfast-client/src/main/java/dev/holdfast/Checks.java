package dev.holdfast;

import static dev.holdfast.HoldfastException.badRequest;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;

/** Checks arguments on the caller's thread. Each method returns the value to use. */
final class Checks {
  private Checks() {}

  static long range(String what, long value, long min, long max) {
    if (value < min || value > max) {
      throw badRequest(what + " must be from " + min + " to " + max + ", not " + value);
    }
    return value;
  }

  static long millis(String what, Duration value, long minMs, long maxMs) {
    // Unlike Duration.toMillis, this conversion does not overflow.
    long ms = Math.min(MILLISECONDS.convert(requireNonNull(value, what)), Limits.FOREVER_MS);
    if (value.isNegative() || ms < minMs || ms > maxMs) {
      throw badRequest(
          what
              + " must be from "
              + Duration.ofMillis(minMs)
              + " to "
              + Duration.ofMillis(maxMs)
              + ", not "
              + value);
    }
    return ms;
  }

  static long ttl(Duration ttl) {
    return millis("ttl", ttl, Limits.TTL_MIN_MS, Limits.TTL_MAX_MS);
  }

  static long maxHold(Duration maxHold) {
    return millis("maxHold", maxHold, 0, Limits.FOREVER_MS);
  }

  /** Does not show the value, which may be a secret. */
  static String string(String what, String value, int bytesMax) {
    byte[] bytes = requireNonNull(value, what).getBytes(UTF_8);
    if (bytes.length > bytesMax) {
      throw badRequest(what + " must have at most " + bytesMax + " bytes, but has " + bytes.length);
    }
    // UTF-8 has "?" for an unpaired surrogate, so two different names would become one.
    if (!new String(bytes, UTF_8).equals(value)) {
      throw badRequest(what + " has an unpaired surrogate");
    }
    return value;
  }

  static String name(String name) {
    string("The name of a lock", name, Limits.NAME_BYTES_MAX);
    if (name.isEmpty() || name.equals(".") || name.equals("..")) {
      throw badRequest("The name of a lock must not be " + Json.write(name));
    }
    return name;
  }

  static String firing(String key) {
    string("The key of a firing", key, Limits.NAME_BYTES_MAX);
    if (key.isEmpty() || key.chars().anyMatch(Character::isISOControl)) {
      throw badRequest("The key of a firing must not be empty or have control characters");
    }
    return key;
  }

  static String clusterId(String id) {
    if (!requireNonNull(id, "clusterId").matches("[0-9a-f]{16}")) {
      // The value may be a misplaced API key, so the message does not show it.
      throw badRequest("clusterId must be 16 lower-case hexadecimal digits");
    }
    return id;
  }

  static String owner(String owner) {
    return string("owner", owner, Limits.LABEL_BYTES_MAX);
  }

  /** Returns a deep copy, so the client's threads never call methods of the caller's objects. */
  static Object metadata(Map<String, ?> metadata) {
    try {
      String json = Json.write(requireNonNull(metadata, "metadata"));
      return Json.read(string("metadata as JSON", json, Limits.METADATA_BYTES_MAX));
    } catch (IOException | IllegalArgumentException e) {
      throw badRequest("metadata can't be written as JSON: " + e.getMessage());
    }
  }

  static String key(String what, String key) {
    // A key that was read from a file ends with a line break.
    if (key == null || !key.strip().matches("[ -~]*")) {
      throw badRequest(what + " must be a string of printable ASCII");
    }
    return key.strip();
  }
}
