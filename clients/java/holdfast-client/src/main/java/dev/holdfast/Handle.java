package dev.holdfast;

import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import java.io.IOException;
import java.util.Map;
import java.util.TreeMap;

/**
 * A detached lock. Its JSON is the same in every client, and has the secret lock token.
 *
 * <p>This is no record, so that serializers can't write it in a form that other clients misread.
 */
public final class Handle {
  final String name;
  final String lockToken;
  private final long fencingToken;

  /** 0 keeps the claim's TTL. */
  final long ttlMs;

  /** The shortest TTL that a late renewal may still set, or {@link Limits#FOREVER_MS}. */
  private final long pendingTtlMs;

  Handle(String name, String lockToken, long fencingToken, long ttlMs, long pendingTtlMs) {
    this.name = name;
    this.lockToken = lockToken;
    this.fencingToken = fencingToken;
    this.ttlMs = ttlMs;
    this.pendingTtlMs = pendingTtlMs;
  }

  /** Reads a handle that a client in any language has written. */
  public static Handle fromJson(String json) {
    Message handle;
    try {
      // An editor may have put a byte order mark into the file.
      handle = Message.of(Json.read(json.replaceFirst("^\uFEFF", "")));
    } catch (IOException e) {
      // The parser's message may quote the lock token.
      throw HoldfastException.badRequest("The handle is not valid JSON");
    }
    if (handle.string("name").isEmpty() || handle.string("lockToken").isEmpty()) {
      throw HoldfastException.badRequest("A handle must have the strings name and lockToken");
    }
    return new Handle(
        Checks.name(handle.string("name")),
        Checks.string("lockToken", handle.string("lockToken"), Limits.TOKEN_BYTES_MAX),
        handle.number("fencingToken"),
        ttlOf(handle, "ttlMs", 0),
        ttlOf(handle, "pendingTtlMs", Limits.FOREVER_MS));
  }

  public String toJson() {
    Map<String, Object> fields =
        new TreeMap<>(Map.of("name", name, "lockToken", lockToken, "fencingToken", fencingToken));
    if (ttlMs > 0) {
      fields.put("ttlMs", ttlMs);
    }
    if (pendingTtlMs < Limits.FOREVER_MS) {
      fields.put("pendingTtlMs", pendingTtlMs);
    }
    return Json.write(fields);
  }

  public String name() {
    return name;
  }

  public long fencingToken() {
    return fencingToken;
  }

  @Override
  public String toString() {
    return "handle of lock " + Json.write(name) + " with fencing token " + fencingToken;
  }

  private static long ttlOf(Message handle, String field, long absent) {
    Object value = handle.fields().get(field);
    if (value == null) {
      return absent;
    } else if (value instanceof Number number && number.doubleValue() % 1 == 0) {
      return Checks.range(field, (long) number.doubleValue(), Limits.TTL_MIN_MS, Limits.TTL_MAX_MS);
    }
    throw HoldfastException.badRequest(field + " must be an integer, not " + Json.write(value));
  }
}
