package dev.holdfast;

/** The work of one firing, for {@link LockRequest#once}. */
@FunctionalInterface
public interface Job<E extends Exception> {
  /** Does the work. Returning counts as a success, so work that stops early must throw. */
  void run(HeldLock lock) throws E;
}
