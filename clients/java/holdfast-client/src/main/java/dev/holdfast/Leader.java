package dev.holdfast;

/** The work of a leader, for {@link LockRequest#campaign}. */
@FunctionalInterface
public interface Leader<T extends Held, E extends Exception> {
  /**
   * Works for one leadership. It must stop when its thread is interrupted.
   *
   * <p>Once it has used a NIO channel or selector, the client no longer sees the application's own
   * interrupts: {@link Held#ended} completes only when it has ended, and a leadership that is also
   * lost may be followed by another. So end a campaign with its stop future.
   */
  void lead(T leadership) throws E, InterruptedException;
}
