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
 *
 * <p>A forced release has the lock's name in its path, which a proxy may change. So a GET of the
 * same path comes first. It has no effect, and its response names the lock that the server has
 * understood. A proxy may also reject that path itself, but it does the same while it has no route
 * to the service. So that counts only if it happens before and after a plain path gets through.
 */
final class HttpCall {
  private enum Step {
    LIST("locks"),
    PROBE("name"),
    PLAIN_PROBE("name"),
    FORCE("released");

    /** Holdfast's response has this field. */
    final String field;

    Step(String field) {
      this.field = field;
    }
  }

  /** No normalization changes it. */
  private static final String PLAIN_PATH = "/v1/locks/holdfast-path-check";

  private final Connection connection;
  private final String forced;
  private final String path;
  private final String query;
  private final long giveUpAt;

  private long readPatienceMs = Limits.SILENCE_MS;

  /** The link at whose address the path is known to arrive unchanged. */
  private Link probed;

  /** Whether the service may have acted on the forced release. */
  private volatile boolean isUnaccountedFor;

  /**
   * Releases the lock {@code forced}, or lists locks if that is empty. Parameters that are empty
   * strings are left out.
   */
  HttpCall(Connection connection, String forced, Map<String, Object> parameters) {
    this.connection = connection;
    this.forced = forced;
    path = forced.isEmpty() ? "/v1/locks" : "/v1/locks/" + encode(forced);
    query =
        parameters.entrySet().stream()
            .filter(entry -> !entry.getValue().equals(""))
            .map(entry -> entry.getKey() + "=" + encode(entry.getValue().toString()))
            .collect(Collectors.joining("&", "?", ""));
    giveUpAt = now() + connection.settings.timeoutMs();
  }

  private static String encode(String value) {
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
    if (isUnaccountedFor) {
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
    if (forced.isEmpty()) {
      return send(link, Step.LIST);
    }
    if (link != probed) {
      if (send(link, Step.PROBE).has("status")) {
        send(link, Step.PLAIN_PROBE);
        Message second = send(link, Step.PROBE);
        if (second.has("status")) {
          throw changedPath(link, second.status());
        }
      }
      probed = link;
    }
    return send(link, Step.FORCE);
  }

  /** If a proxy rejects the path of a probe, the result has only its status. */
  private Message send(Link link, Step step) throws InterruptedException {
    // A silent read is sent again, but the second half of the time is left to one attempt.
    long leftMs = giveUpAt - now();
    boolean mayResend =
        step != Step.FORCE && leftMs - readPatienceMs >= connection.settings.timeoutMs() / 2;
    var tcp = new Socket(Proxy.NO_PROXY);
    // The pool's lock is left to the client's own threads, for the reason that EventLoop gives.
    var exchange = new FutureTask<>(() -> exchange(link, tcp, step));
    Daemons.newThread("http", exchange).start();
    try {
      return exchange.get(mayResend ? readPatienceMs : leftMs, MILLISECONDS);
    } catch (TimeoutException e) {
      readPatienceMs *= 2;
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

  private Message exchange(Link link, Socket tcp, Step step)
      throws IOException, InterruptedException {
    String key = connection.settings.credentials().key();
    Socket socket = link.endpoint.connect(tcp, link.address, connection.settings.tls());
    if (step == Step.FORCE) {
      isUnaccountedFor = true;
    }
    // A balancer may take this request to another cluster than the WebSocket, or to an older copy.
    // Such a server rejects it.
    Cluster cluster = connection.cluster();
    String[] headers = {
      "Connection: close", "Holdfast-Cluster: " + cluster.id, "Holdfast-Restore: " + cluster.restore
    };
    String method = step == Step.FORCE ? "DELETE" : "GET";
    String target =
        switch (step) {
          case PROBE -> path;
          case PLAIN_PROBE -> PLAIN_PATH;
          case LIST, FORCE -> path + query;
        };
    HttpResponse response = link.endpoint.request(socket, method, target, key, headers);
    var report = ClusterReport.of(response);
    if (!report.id().isEmpty()) {
      connection.loop.post(() -> connection.reported(link.endpoint, report));
    }
    if (response.status() == 200) {
      Message body = Message.of(Json.read(response.readBody()));
      if (step == Step.PROBE && !body.string("name").equals(forced)) {
        throw changedPath(link, 200);
      } else if (!body.has(step.field)) {
        throw new ProtocolException("that is not Holdfast's response");
      }
      return body;
    }
    HoldfastException rejection = Message.rejectionOf(link.endpoint, response);
    int status = response.status();
    boolean isInvalid =
        rejection.code().equals("bad_request") && forced.chars().anyMatch(Character::isISOControl);
    boolean isAboutPath = status <= 400 || status == 404 || status == 405;
    if (step == Step.FORCE) {
      isUnaccountedFor = rejection instanceof UnavailableException || status == 504;
    } else if (step == Step.PROBE && isAboutPath && !isInvalid) {
      if (rejection instanceof UnavailableException) {
        return new Message(Map.of("status", status));
      }
      throw changedPath(link, status);
    } else if (step == Step.PLAIN_PROBE && !(rejection instanceof UnavailableException)) {
      // The key may have no right to that name, but the request got through.
      return new Message(Map.of());
    }
    if (rejection.code().equals("wrong_cluster")) {
      throw new UnavailableException(link.endpoint + ": " + rejection.getMessage(), rejection);
    }
    throw rejection;
  }

  private HoldfastException changedPath(Link link, long status) {
    return HoldfastException.badRequest(
        "A proxy at "
            + link.endpoint
            + " changes the path of the lock "
            + Json.write(forced)
            + " (status "
            + status
            + "). Nothing was done."
            + " Make it pass paths on unchanged, as deploy/nginx/nginx.conf does");
  }
}
