package dev.holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/**
 * The state of a lock at one moment.
 *
 * @param mode "exclusive", "shared" or "semaphore"; empty while the lock is free
 * @param limit the number of permits of a semaphore, otherwise 0
 */
public record LockState(
    String name,
    boolean held,
    String mode,
    int limit,
    List<Holder> holders,
    int queueLength,
    long revision) {
  /** A claim on a lock, as others see it. */
  public record Holder(
      String owner,
      long fencingToken,
      String mode,
      int permits,
      Duration expiresIn,
      Map<String, Object> metadata) {
    static Holder of(Message holder) {
      return new Holder(
          holder.string("owner"),
          holder.number("fencingToken"),
          holder.string("mode"),
          (int) Math.max(1, holder.number("permits")),
          Duration.ofMillis(holder.number("expiresInMs")),
          holder.object("metadata").fields());
    }
  }

  static LockState of(Message state) {
    return new LockState(
        state.string("name"),
        state.flag("held"),
        state.string("mode"),
        (int) state.number("limit"),
        state.list("holders").stream().map(Holder::of).toList(),
        (int) state.number("queueLength"),
        state.number("revision"));
  }
}
