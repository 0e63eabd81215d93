package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;

/** Several locks that are held together. The group is lost as soon as one of them is. */
public final class LockGroup extends Held {
  private final List<HeldLock> locks;

  private LockGroup(List<Claim> claims) {
    super(claims);
    locks = claims.stream().map(HeldLock::new).toList();
  }

  static LockGroup acquire(
      Keeper keeper, List<String> names, Map<String, Object> fields, long waitMs, Claim session) {
    List<Claim> acquired = new ArrayList<>(names.size());
    Map<String, Claim> held = new HashMap<>();
    long waitUntil = EventLoop.now() + waitMs;
    try {
      // All clients sort by UTF-16 code units, so no two callers wait for each other.
      for (String name : new TreeSet<>(names)) {
        long leftMs = waitMs == 0 ? 0 : Math.max(1, waitUntil - EventLoop.now());
        keeper.acquire(name, fields, leftMs, session, acquired::add);
      }
      acquired.forEach(claim -> held.put(claim.grant.name, claim));
      List<Claim> claims = names.stream().map(held::get).toList();
      // One lock may have been lost during the wait for another.
      throwIfEnded(claims);
      return new LockGroup(claims);
    } catch (OutOfMemoryError e) {
      drop(acquired);
      throw e;
    } catch (RuntimeException | Error e) {
      List<Outcome<Void>> releases = beginRelease(acquired);
      if (!(e instanceof UnavailableException) && !Thread.currentThread().isInterrupted()) {
        try {
          awaitAll(releases);
        } catch (HoldfastException failure) {
          e.addSuppressed(failure);
        }
      }
      throw e;
    }
  }

  /** Returns the locks in the order in which they were named. */
  public List<HeldLock> locks() {
    return locks;
  }

  @Override
  public String toString() {
    return locks.toString();
  }
}
