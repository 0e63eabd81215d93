package dev.holdfast;

import dev.holdfast.internal.Daemons;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.spi.AbstractSelectableChannel;
import java.nio.channels.spi.AbstractSelector;
import java.util.Set;

/**
 * Records whether the application has interrupted the thread of a leader.
 *
 * <p>The interrupt status can't tell: blocking methods clear it, and a loss sets it too. But
 * between {@link #begin} and {@link #end}, each interrupt calls a selector's {@link #wakeup} on the
 * interrupting thread. A thread has one such listener, so an operation on a NIO channel or another
 * selector ends the watch early. Watches can be nested.
 */
final class InterruptWatch extends AbstractSelector {
  private static final ThreadLocal<InterruptWatch> INNERMOST = new ThreadLocal<>();

  private final InterruptWatch outer = INNERMOST.get();
  private final Thread thread = Thread.currentThread();
  private volatile boolean wasInterrupted = thread.isInterrupted();
  private final Runnable onInterrupt;

  /** {@code onInterrupt} runs on the interrupting thread, and must not block. */
  InterruptWatch(Runnable onInterrupt) {
    super(null);
    this.onInterrupt = onInterrupt;
    INNERMOST.set(this);
    begin();
  }

  boolean wasInterrupted() {
    return wasInterrupted;
  }

  /** Ignores the signal of a loss, and a thread that restores its own status. */
  @Override
  public Selector wakeup() {
    if (!Daemons.isCurrentThread() && !thread.equals(Thread.currentThread())) {
      wasInterrupted = true;
      onInterrupt.run();
    }
    return outer == null ? this : outer.wakeup();
  }

  /** Must be called by the watched thread. */
  void stop() {
    INNERMOST.set(outer);
    if (outer == null) {
      end();
    } else {
      outer.begin();
    }
  }

  @Override
  protected void implCloseSelector() {}

  @Override
  protected SelectionKey register(AbstractSelectableChannel channel, int ops, Object attachment) {
    throw new UnsupportedOperationException();
  }

  @Override
  public Set<SelectionKey> keys() {
    return Set.of();
  }

  @Override
  public Set<SelectionKey> selectedKeys() {
    return Set.of();
  }

  @Override
  public int selectNow() {
    return 0;
  }

  @Override
  public int select(long timeout) {
    return 0;
  }

  @Override
  public int select() {
    return 0;
  }
}
