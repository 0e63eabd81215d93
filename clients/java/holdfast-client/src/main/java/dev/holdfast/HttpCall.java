package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.HttpResponse;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import java.io.IOException;
import java.net.ProtocolException;
import java.net.Proxy;
import java.net.Socket;
import java.net.URLEncoder;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;

/**
 * A request that the JSON protocol lacks. It goes to the address at which the WebSocket has just
 * responded, so it shares the client's failover and choice of address.
 */
final class HttpCall {
  private final Connection connection;
  private final String method;
  private final String path;
  private final long giveUpAt;

  /** Whether the service may have acted on the last try. */
  private volatile boolean isUnaccountedFor;

  /** Parameters that are empty strings are left out. */
  HttpCall(Connection connection, String method, String route, Map<String, Object> parameters) {
    this.connection = connection;
    this.method = method;
    path =
        parameters.entrySet().stream()
            .filter(entry -> !entry.getValue().equals(""))
            .map(entry -> entry.getKey() + "=" + encode(entry.getValue().toString()))
            .collect(Collectors.joining("&", route + "?", ""));
    giveUpAt = now() + connection.settings.timeoutMs();
  }

  static String encode(String value) {
    return URLEncoder.encode(value, UTF_8).replace("+", "%20");
  }

  /** Runs on the caller's thread. */
  Message await() {
    try {
      for (int tries = 0; ; tries++) {
        Link link =
            connection.query(
                new Call("ping", "", "", giveUpAt - now()), response -> connection.link());
        try {
          return tryAt(link);
        } catch (HoldfastException e) {
          pauseOrThrow(e, tries);
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw HoldfastException.interrupted();
    }
  }

  private void pauseOrThrow(HoldfastException error, int tries) throws InterruptedException {
    // A second copy of a forced release could end the claim of the next holder.
    if (isUnaccountedFor && !method.equals("GET")) {
      throw new HoldfastException(
          "outcome_unknown",
          "The request may have taken effect: " + error.getMessage(),
          true,
          error);
    }
    long pauseMs = Dialer.backoffMs(tries) + error.retryAfter().toMillis();
    if (!error.isRetryable() || now() + pauseMs + Limits.TICK_MS >= giveUpAt) {
      throw error;
    }
    connection.loop.post(() -> connection.leaveAfter(error.code()));
    Thread.sleep(pauseMs);
  }

  private Message tryAt(Link link) throws InterruptedException {
    var tcp = new Socket(Proxy.NO_PROXY);
    // The pool's lock is left to the client's own threads, for the reason that EventLoop gives.
    var exchange = new FutureTask<>(() -> exchange(link, tcp));
    Daemons.newThread("http", exchange).start();
    try {
      return exchange.get(giveUpAt - now(), MILLISECONDS);
    } catch (TimeoutException e) {
      throw UnavailableException.silent(link.endpoint);
    } catch (ExecutionException e) {
      throw e.getCause() instanceof HoldfastException own
          ? own.forCaller()
          : UnavailableException.broken(link.endpoint, e.getCause());
    } finally {
      exchange.cancel(true);
      Endpoint.abort(tcp);
    }
  }

  private Message exchange(Link link, Socket tcp) throws IOException, InterruptedException {
    String key = connection.settings.credentials().key();
    Socket socket = link.endpoint.connect(tcp, link.address, connection.settings.tls());
    isUnaccountedFor = true;
    // A balancer may take this request to another cluster than the WebSocket, which rejects it.
    String cluster = connection.cluster().id;
    String[] headers =
        cluster.isEmpty()
            ? new String[] {"Connection: close"}
            : new String[] {"Connection: close", "Holdfast-Cluster: " + cluster};
    HttpResponse response = link.endpoint.request(socket, method, path, key, headers);
    if (response.status() == 200) {
      Message body = Message.of(Json.read(response.readBody()));
      if (!body.has(method.equals("GET") ? "locks" : "released")) {
        throw new ProtocolException("that is not Holdfast's response");
      }
      return body;
    }
    HoldfastException rejection = Message.rejectionOf(link.endpoint, response);
    isUnaccountedFor = rejection instanceof UnavailableException || response.status() == 504;
    if (rejection.code().equals("wrong_cluster")) {
      var reported =
          new ClusterReport(
              response.header("holdfast-cluster"), response.header("holdfast-storage"));
      connection.loop.post(() -> connection.cluster().mismatch(link.endpoint, reported));
      throw new UnavailableException(link.endpoint + ": " + rejection.getMessage(), rejection);
    }
    throw rejection;
  }
}
