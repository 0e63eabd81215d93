package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.Limits;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.NavigableMap;
import java.util.TreeMap;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Acquires the locks of a group, as docs/internals/clients.md describes. It runs on the caller's
 * thread.
 *
 * <pre>
 * the lead, alone and with the wait ─► batches of the others, without a wait ─► all are held
 *   │   ▲                                │ the first rejected name is the next lead
 *   │   └────────────────────────────────┘ after releasing the later locks, or all without a wait
 *   └─ rejected ─► an exception, and everything is released
 * </pre>
 */
final class GroupAcquiring {
  private final Keeper keeper;
  private final Params params;
  private final List<String> names;
  private final List<String> sorted;
  private final boolean isWaiting;
  private final long waitUntil;
  private final long giveUpAt;

  /** The granted acquires, by their index in {@code sorted}. */
  private final NavigableMap<Integer, Claim> held = new TreeMap<>();

  /** The last acquire of each index, or null. It is an array, which needs no memory to read. */
  private final Acquiring<?>[] attempts;

  /** All locks before this index are held. */
  private int firstMissing;

  private int batchSize = Limits.UNREAD_CALLS_MAX;
  private int conflicts;

  GroupAcquiring(Keeper keeper, List<String> names, Params params) {
    this.keeper = keeper;
    this.params = params;
    this.names = names;
    // All clients sort by UTF-16 code units, so no two callers wait for each other.
    sorted = names.stream().sorted().toList();
    attempts = new Acquiring<?>[names.size()];
    isWaiting = params.waitMs() > 0;
    waitUntil = now() + params.waitMs();
    giveUpAt = keeper.connection.settings.giveUpAt();
  }

  LockGroup await() {
    keeper.openGroups.incrementAndGet();
    try {
      acquireAll();
      List<Claim> claims =
          names.stream().map(name -> held.get(Collections.binarySearch(sorted, name))).toList();
      // One lock may have been lost during the wait for another.
      Held.throwIfEnded(claims);
      return new LockGroup(claims);
    } catch (OutOfMemoryError e) {
      for (Acquiring<?> attempt : attempts) {
        if (attempt != null && attempt.leave() instanceof Claim claim) {
          claim.drop();
        }
      }
      throw e;
    } catch (RuntimeException | Error e) {
      undo(e);
      throw e;
    } finally {
      keeper.openGroups.decrementAndGet();
    }
  }

  private void acquireAll() {
    acquireLead(0);
    while (held.size() < sorted.size()) {
      if (isWaiting && firstMissing == sorted.size() - 1) {
        acquireLead(firstMissing);
        continue;
      }
      HoldfastException rejection = acquireBatch();
      if (rejection == null) {
        batchSize = Math.min(2 * batchSize, Limits.UNREAD_CALLS_MAX);
      } else if (Call.isThrottled(rejection.code()) && batchSize > 1) {
        // Retried together, the acquires would share one timeout, and use up the capacity that the
        // program's other calls need.
        batchSize = 1;
      } else if (isWaiting) {
        waitFor(firstMissing, rejection);
      } else {
        startAgainWith(firstMissing, rejection);
      }
    }
  }

  private void acquireLead(int index) {
    add(index, attempt(index, isWaiting ? Math.max(1, waitUntil - now()) : 0).await());
  }

  /** Returns the error of the first lock that is still missing, or null if all were granted. */
  private HoldfastException acquireBatch() {
    NavigableMap<Integer, Acquiring<Claim>> batch = new TreeMap<>();
    for (int i = firstMissing; i < sorted.size() && batch.size() < batchSize; i++) {
      if (!held.containsKey(i)) {
        batch.put(i, attempt(i, 0));
      }
    }
    boolean isAlone = batchSize == 1;
    keeper.connection.loop.post(
        () -> batch.values().forEach(one -> one.startInBatch(isAlone)),
        () -> batch.values().forEach(one -> one.cancel(UnavailableException.failedTask())));
    HoldfastException first = null;
    for (var entry : batch.entrySet()) {
      try {
        add(entry.getKey(), entry.getValue().result());
      } catch (HoldfastException e) {
        if (Thread.currentThread().isInterrupted() || isOutOfTime(e)) {
          throw e;
        }
        first = first == null ? e : first;
      }
    }
    return first;
  }

  /** The lead's own acquire decides which rejections a wait outlasts. */
  private void waitFor(int lead, HoldfastException rejection) {
    // An acquire that is throttled here was retried for a whole timeout.
    if (rejection.code().equals("closed")
        || (Call.isThrottled(rejection.code()) && now() >= waitUntil)) {
      throw rejection;
    }
    releaseFrom(lead);
    batchSize = Limits.GROUP_BATCH_AFTER_CONFLICT;
    acquireLead(lead);
  }

  /** A caller gives up only while it holds nothing, so one of several always gets its group. */
  private void startAgainWith(int lead, HoldfastException rejection) {
    if (!(rejection instanceof LockHeldException)
        || ++conflicts == Limits.GROUP_CONFLICTS_MAX
        || now() >= giveUpAt) {
      throw rejection;
    }
    releaseFrom(0);
    if (conflicts > 1) {
      long longestMs =
          Math.min(Limits.GROUP_PAUSE_MIN_MS << (conflicts - 2), Limits.GROUP_PAUSE_MAX_MS);
      try {
        Thread.sleep(ThreadLocalRandom.current().nextLong(longestMs));
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw HoldfastException.interrupted();
      }
    }
    acquireLead(lead);
  }

  private Acquiring<Claim> attempt(int index, long waitMs) {
    Acquiring<Claim> attempt = keeper.acquiring(sorted.get(index), params.withWait(waitMs));
    attempts[index] = attempt;
    return attempt;
  }

  private void add(int index, Claim claim) {
    held.put(index, claim);
    while (held.containsKey(firstMissing)) {
      firstMissing++;
    }
  }

  private void releaseFrom(int index) {
    var later = held.tailMap(index);
    List<Outcome<Void>> releases = Held.beginRelease(List.copyOf(later.values()), 0);
    later.keySet().forEach(released -> attempts[released] = null);
    later.clear();
    firstMissing = index;
    for (Outcome<Void> release : releases) {
      try {
        release.awaitInterruptibly(reason -> {});
      } catch (HoldfastException e) {
        // Otherwise the lock is lost anyway, or its release goes on in the background.
        if (Thread.currentThread().isInterrupted() || isOutOfTime(e)) {
          throw e;
        }
      }
    }
  }

  private boolean isOutOfTime(HoldfastException error) {
    return isOutage(error) && now() >= waitUntil;
  }

  /** After such an error, the next request would cost a second timeout. */
  private static boolean isOutage(Throwable error) {
    return error instanceof UnavailableException
        || (error instanceof HoldfastException e && Leaving.CUT_OFF.contains(e.code()));
  }

  private void undo(Throwable error) {
    List<Claim> granted = new ArrayList<>();
    for (Acquiring<?> attempt : attempts) {
      if (attempt != null && attempt.leave() instanceof Claim claim) {
        granted.add(claim);
      } else if (attempt != null) {
        attempt.cancel(HoldfastException.interrupted());
      }
    }
    List<Outcome<Void>> releases = Held.beginRelease(granted, 0);
    if (!isOutage(error) && !Thread.currentThread().isInterrupted()) {
      try {
        Held.awaitAll(releases);
      } catch (HoldfastException failure) {
        error.addSuppressed(failure);
      }
    }
  }
}
