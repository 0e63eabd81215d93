package dev.holdfast;

/** The work of one firing, for {@link LockRequest#once}. */
@FunctionalInterface
public interface Job<E extends Exception> {
  /**
   * Does the work. Returning counts as a success, unless the thread was interrupted or the lock was
   * lost. Work that stops early for another reason must throw. Closing the client lets it finish.
   *
   * <p>After the job has used a NIO channel, the client sees only the interrupt status, so restore
   * that if you catch {@link InterruptedException}.
   */
  void run(HeldLock lock) throws E;
}
