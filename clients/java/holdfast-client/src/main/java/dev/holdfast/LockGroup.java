package dev.holdfast;

import java.time.Duration;
import java.util.List;

/** Several locks that are held together. The group is lost as soon as one of them is. */
public final class LockGroup extends Held {
  private final List<HeldLock> locks;

  LockGroup(List<Claim> claims) {
    super(claims);
    locks = claims.stream().map(HeldLock::new).toList();
  }

  /** Returns the locks in the order in which they were named. */
  public List<HeldLock> locks() {
    return locks;
  }

  /** Keeps all locks like {@link HeldLock#keep}. */
  public void keep(Duration time) {
    keepFor(time);
  }

  @Override
  public String toString() {
    return locks.toString();
  }
}
