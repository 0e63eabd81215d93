package dev.holdfast;

import dev.holdfast.internal.Limits;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * Takes over a detached lock by exchanging its lock token for a new one. Each retry has the same
 * pair, so exactly one adopter wins, and no late request of an earlier holder has any effect.
 */
final class Adopting {
  private final Keeper keeper;
  private final long maxHoldMs;
  private final Call call;
  private final Grant grant;
  private final Thread caller = Thread.currentThread();
  private final Outcome<HeldLock> outcome;

  static HeldLock adopt(Keeper keeper, Handle handle, long maxHoldMs) {
    Settings settings = keeper.connection.settings;
    Map<String, Object> fields = settings.fieldsWithTtl(handle.ttlMs);
    if (settings.observer() == null) {
      return new Adopting(keeper, handle, maxHoldMs, fields).await();
    }
    return Report.acquire(
        keeper.connection,
        new Observer.Subject("adoption", List.of(handle.name), null),
        fields,
        traced -> new Adopting(keeper, handle, maxHoldMs, traced).await());
  }

  private Adopting(Keeper keeper, Handle handle, long maxHoldMs, Map<String, Object> fields) {
    this.maxHoldMs = maxHoldMs;
    this.keeper = keeper;
    grant = new Grant(keeper.connection, handle.name, UUID.randomUUID().toString());
    call = new Call("adopt", handle.name, handle.lockToken, keeper.connection.settings.timeoutMs());
    call.fields = fields;
    call.fields.put("newLockToken", grant.token);
    call.handler = this::done;
    outcome = new Outcome<>(call.giveUpAt);
  }

  private HeldLock await() {
    return keeper.connection.await(call, outcome, () -> keeper.connection.submit(call));
  }

  private void done(Message response, HoldfastException error) {
    if (error != null) {
      failed(response, error);
      return;
    }
    keeper.lose(call.token);
    if (call.sentAt.deadline(response, Limits.FOREVER_MS).msLeft() < Limits.USABLE_MIN_MS) {
      // The response came too late to be trusted. A retry renews the lock.
      keeper.connection.submit(call);
      return;
    }
    var claim = new Claim(keeper, grant, call.sentAt.plus(maxHoldMs), caller);
    var lock = new HeldLock(claim);
    claim.begin(call.sentAt, response);
    if (!outcome.settle(lock, null)) {
      claim.discard();
    }
  }

  private void failed(Message response, HoldfastException error) {
    if (call.isUnaccountedFor(response)) {
      // Nobody else knows the new token. If the exchange has not happened, this prevents it.
      grant.abandon(Limits.RELEASE_RETRY_MS);
    }
    if (response.isGone()) {
      outcome.settle(null, new LockLostException(call.name, response.code(), null));
    } else {
      outcome.settle(null, error);
    }
  }
}
