package dev.holdfast;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import javax.net.ssl.SSLContext;

/**
 * What {@link Holdfast.Builder} has collected. A null {@code tls} is the JVM's default, and an
 * empty {@code clusterId} is not pinned. A null {@code owner} stands for the {@link ProcessOwner}.
 * The {@code observer} may be null.
 */
record Settings(
    List<Endpoint> endpoints,
    Credentials credentials,
    SSLContext tls,
    long timeoutMs,
    long ttlMs,
    String owner,
    String clusterId,
    Observer observer,
    boolean earlyRelease,
    long continueAfterMs) {
  /** Returns when a call that begins now times out. */
  long giveUpAt() {
    return EventLoop.now() + timeoutMs;
  }

  long patienceMs() {
    return Math.max(timeoutMs, Limits.PATIENCE_MIN_MS);
  }

  /**
   * Returns the fields of a request for a new or adopted claim, or a session. A TTL of 0 is left
   * out.
   */
  Map<String, Object> fieldsWithTtl(long claimTtlMs) {
    Map<String, Object> fields = new LinkedHashMap<>();
    if (claimTtlMs > 0) {
      fields.put("ttlMs", claimTtlMs);
    }
    if (owner != null) {
      fields.put("owner", owner);
    }
    return fields;
  }
}
