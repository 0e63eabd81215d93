package dev.holdfast;

/** The work of one firing, for {@link LockRequest#once}. */
@FunctionalInterface
public interface Job<E extends Exception> {
  /**
   * Does the work. Returning counts as a success, unless the thread was interrupted or the work may
   * have noticed that its lock has ended. Work that stops early for another reason must throw.
   */
  void run(HeldLock lock) throws E;
}
