package dev.holdfast;

import java.util.Map;

/**
 * The options of one acquire. {@code fields} go to the service as they are, and {@code session} is
 * null unless the lock is bound to one.
 */
record Params(Map<String, Object> fields, long waitMs, long maxHoldMs, Claim session) {
  Params withFields(Map<String, Object> changed) {
    return new Params(changed, waitMs, maxHoldMs, session);
  }

  Params withWait(long ms) {
    return new Params(fields, ms, maxHoldMs, session);
  }

  Params withMaxHold(long ms) {
    return new Params(fields, waitMs, ms, session);
  }
}
