package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.EventLoop;
import java.lang.reflect.Field;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

/** A client whose clock, request ids and timer numbers outgrow 32 bits. */
@Isolated
class WraparoundTest extends Scripted {
  private static final long TTL_MS = 3_000;

  private static void set(Object owner, String name, long value) throws Exception {
    Field field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    field.setLong(owner, value);
  }

  @Test
  void aLockIsRenewedAndExpiresAcrossEachLimit() throws Exception {
    for (long limit : new long[] {1L << 31, 1L << 32}) {
      client.closeLeavingLocks(Duration.ZERO);
      try (var own = new ScriptedServer()) {
        client = Holdfast.connect(own.url());
        set(client.connection.loop, "originNanos", System.nanoTime() - (limit - 500) * 1_000_000);
        set(client.connection.loop, "sequence", limit - 2);
        set(client.connection, "lastId", limit - 3);
        var caller = call(client.lock("a")::acquire);
        own.next("acquire").grant(TTL_MS);
        own.next("renew").grant(TTL_MS);
        assertTrue(own.next("renew").message().number("id") > limit);
        assertTrue(caller.result().remaining().toMillis() < TTL_MS);
        assertEquals("expired", caller.result().lost().get().reason());
        assertTrue(EventLoop.now() > limit + TTL_MS);
      }
    }
  }
}
