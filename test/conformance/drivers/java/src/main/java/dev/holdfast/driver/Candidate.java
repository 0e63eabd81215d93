package dev.holdfast.driver;

import dev.holdfast.Held;
import dev.holdfast.LockRequest;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Semaphore;

/** A campaign on a thread of its own, whose leader works until a command ends its leadership. */
final class Candidate {
  private final Semaphore endOfWork = new Semaphore(0);
  private final Thread thread;

  /** Completes with the next leadership, or with null when the campaign returns. */
  private volatile CompletableFuture<Held> next;

  Candidate(LockRequest<?> request) {
    thread = new Thread(() -> campaign(request));
    thread.setDaemon(true);
  }

  Held nextLeadership() {
    boolean isFirst = next == null;
    next = new CompletableFuture<>();
    if (isFirst) {
      thread.start();
    } else {
      endOfWork.release();
    }
    try {
      return next.join();
    } catch (CompletionException e) {
      throw e.getCause() instanceof RuntimeException cause ? cause : e;
    }
  }

  void resign() {
    if (nextLeadership() != null) {
      throw new IllegalStateException("the campaign went on");
    }
  }

  private void campaign(LockRequest<?> request) {
    try {
      request.campaign(leadership -> {
        next.complete(leadership);
        endOfWork.acquireUninterruptibly();
      });
      next.complete(null);
    } catch (InterruptedException | RuntimeException e) {
      next.completeExceptionally(e);
    }
  }
}
