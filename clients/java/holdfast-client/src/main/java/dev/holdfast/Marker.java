package dev.holdfast;

import static dev.holdfast.HoldfastException.badRequest;
import static java.nio.charset.StandardCharsets.UTF_8;

import dev.holdfast.internal.Limits;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;

/**
 * Names the lock that marks a firing as done. It must give the same name as the other clients: see
 * "Once per firing" in docs/internals/clients.md.
 */
final class Marker {
  private static final String SEPARATOR = "#once";

  private Marker() {}

  static String of(String name, String key) {
    if (name.contains(SEPARATOR)) {
      throw badRequest("The name of a job must not contain \"" + SEPARATOR + "\"");
    }
    Checks.string("The key of a firing", key, Limits.NAME_BYTES_MAX);
    if (key.isEmpty() || key.chars().anyMatch(Character::isISOControl)) {
      throw badRequest("The key of a firing must not be empty or have control characters");
    }
    String usual = name + SEPARATOR + "=" + key;
    byte[] bytes = usual.getBytes(UTF_8);
    // A colon in the key would turn such a name into that of a place.
    boolean mayChangePlace = name.startsWith("@") && !name.contains(":");
    if (bytes.length <= Limits.NAME_BYTES_MAX && !mayChangePlace) {
      return usual;
    }
    String tail = SEPARATOR + "~" + digestOf(bytes);
    // The encoder stops before the first character that does not fit.
    var head = CharBuffer.wrap(name);
    var room = ByteBuffer.allocate(Limits.NAME_BYTES_MAX - tail.length());
    var unused = UTF_8.newEncoder().encode(head, room, true);
    return name.substring(0, head.position()) + tail;
  }

  private static String digestOf(byte[] bytes) {
    try {
      return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(bytes));
    } catch (NoSuchAlgorithmException e) {
      throw new AssertionError("Every JVM has SHA-256", e);
    }
  }
}
