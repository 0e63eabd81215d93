package dev.holdfast;

/** The work of one firing, for {@link LockRequest#once}. */
@FunctionalInterface
public interface Job<E extends Exception> {
  /**
   * Does the work. Returning counts as a success, unless the firing was stopped, the lock was lost,
   * or the thread's interrupt status is set. Work that stops early for another reason must throw.
   * Closing the client lets it finish.
   */
  void run(HeldLock lock) throws E;
}
