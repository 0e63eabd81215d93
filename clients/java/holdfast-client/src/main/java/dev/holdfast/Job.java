package dev.holdfast;

/** The work of one firing, for {@link LockRequest#once}. */
@FunctionalInterface
public interface Job<E extends Exception> {
  /**
   * Does the work. Returning counts as a success, unless the thread was interrupted or the lock was
   * lost. Work that stops early for another reason must throw. Closing the client lets it finish.
   */
  void run(HeldLock lock) throws E;
}
