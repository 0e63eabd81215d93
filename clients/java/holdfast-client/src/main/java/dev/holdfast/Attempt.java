package dev.holdfast;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Limits;
import java.io.IOException;
import java.net.InetAddress;
import java.net.SocketException;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.function.Consumer;

/**
 * One attempt to reach one URL. It tries the host's addresses a short time apart, and keeps the
 * earlier tries open. Whatever blocks runs in the pool, and the rest on the event loop.
 */
final class Attempt {
  final Endpoint endpoint;

  /** Once the attempt has ended by itself, {@code link} or {@code error} is set. */
  Link link;

  HoldfastException error;

  private final EventLoop loop;
  private final Settings settings;
  private final Consumer<Attempt> ended;
  private final Set<Link> opening = new HashSet<>();
  private final EventLoop.Timer timeout;
  private EventLoop.Timer nextStep;
  private final Future<?> lookup;
  private Iterator<InetAddress> addresses;
  private HoldfastException bestError;
  private boolean isOver;

  /** The address with the index {@code turn} is tried first. */
  Attempt(EventLoop loop, Settings settings, Endpoint endpoint, int turn, Consumer<Attempt> ended) {
    this.loop = loop;
    this.settings = settings;
    this.endpoint = endpoint;
    this.ended = ended;
    timeout =
        loop.after(settings.patienceMs(), () -> end(null, UnavailableException.silent(endpoint)));
    lookup = Daemons.POOL.submit(() -> lookUp(turn));
  }

  void cancel() {
    isOver = true;
    loop.cancel(timeout);
    loop.cancel(nextStep);
    opening.forEach(Link::close);
    if (addresses == null) {
      // An interrupt can run code of the token function's channels.
      Daemons.POOL.execute(() -> lookup.cancel(true));
    }
  }

  private void lookUp(int turn) {
    try {
      String key = settings.credentials().keyForHandshake(settings.patienceMs());
      List<InetAddress> found = Arrays.asList(InetAddress.getAllByName(endpoint.host()));
      Collections.rotate(found, -turn);
      loop.post(() -> {
        addresses = found.iterator();
        tryNext(key);
      });
    } catch (IOException | InterruptedException | RuntimeException e) {
      HoldfastException failure = failureOf(e);
      loop.post(() -> end(null, failure));
    }
  }

  private void tryNext(String key) {
    if (isOver || !addresses.hasNext()) {
      return;
    }
    var next = new Link(loop, endpoint, addresses.next());
    opening.add(next);
    loop.cancel(nextStep);
    nextStep = loop.after(Limits.NEXT_ADDRESS_MS, () -> tryNext(key));
    Daemons.POOL.execute(() -> open(next, key));
  }

  private void open(Link next, String key) {
    try {
      next.open(settings.tls(), key);
      loop.post(() -> end(next, null));
    } catch (IOException | RuntimeException e) {
      next.close();
      HoldfastException failure = failureOf(e);
      loop.post(() -> failed(next, key, failure));
    }
  }

  private void failed(Link tried, String key, HoldfastException failure) {
    opening.remove(tried);
    if (failure.code().equals("unauthenticated")) {
      failure = settings.credentials().rejected(failure);
    }
    // "localhost" often has an address where nothing listens. The other's error says more.
    if (bestError == null || !(failure.getCause() instanceof SocketException)) {
      bestError = failure;
    }
    if (!failure.isRetryable() || (opening.isEmpty() && !addresses.hasNext())) {
      end(null, bestError);
    } else {
      tryNext(key);
    }
  }

  private void end(Link found, HoldfastException failure) {
    if (!isOver) {
      opening.remove(found);
      cancel();
      link = found;
      error = failure;
      ended.accept(this);
    }
  }

  private HoldfastException failureOf(Exception e) {
    return e instanceof HoldfastException own ? own : UnavailableException.broken(endpoint, e);
  }
}
