package dev.holdfast.driver;

import dev.holdfast.HeldLock;
import dev.holdfast.Job;
import java.util.concurrent.CompletableFuture;

/** The work of a firing, which goes on until a command ends it. */
final class Work implements Job<RuntimeException> {
  final CompletableFuture<HeldLock> started = new CompletableFuture<>();
  final CompletableFuture<Boolean> fails = new CompletableFuture<>();
  final CompletableFuture<Void> stop = new CompletableFuture<>();

  @Override
  public void run(HeldLock lock) {
    started.complete(lock);
    if (fails.join()) {
      throw new IllegalStateException("the work failed");
    }
  }
}
