package dev.holdfast;

/** The work of a leader, for {@link LockRequest#campaign}. */
@FunctionalInterface
public interface Leader<T extends Held, E extends Exception> {
  /** Works for one leadership. It must stop when its thread is interrupted. */
  void lead(T leadership) throws E, InterruptedException;
}
