package dev.holdfast;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.util.HashMap;
import java.util.Map;

/**
 * The renewals that a replaced link has yet to respond to. On a slow service they succeed there
 * first. It runs on the event loop.
 */
final class LateRenewals {
  record Copy(Call call, Moment sentAt) {}

  private final OpenCalls open;
  private final Map<Long, Copy> copies = new HashMap<>();
  private final long giveUpAt = EventLoop.now() + Limits.LATE_RENEWAL_MS;

  /** Call this before the next link sends the open calls. */
  LateRenewals(OpenCalls open) {
    this.open = open;
    for (Call call : open.all()) {
      if (call.isRenewal() && !call.op.equals("adopt") && call.isInFlight) {
        copies.put(call.id, new Copy(call, call.sentAt));
      }
    }
  }

  boolean areAwaited() {
    return EventLoop.now() < giveUpAt && copies.values().stream().anyMatch(this::isOpen);
  }

  /** Returns the copy of an open renewal whose success this is, or null. */
  Copy succeeded(Message message) {
    Copy copy = copies.get(message.number("id"));
    return copy != null && isOpen(copy) && message.status() == 200 ? copy : null;
  }

  private boolean isOpen(Copy copy) {
    return open.get(copy.call.id) != null;
  }
}
