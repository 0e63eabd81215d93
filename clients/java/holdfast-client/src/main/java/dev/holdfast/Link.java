package dev.holdfast;

import dev.holdfast.internal.Daemons;
import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.HttpResponse;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.WebSocket;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ProtocolException;
import java.net.Proxy;
import java.net.Socket;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.LinkedTransferQueue;
import java.util.function.Consumer;
import javax.net.ssl.SSLContext;

/** One WebSocket to one server, with a thread that reads and one that writes. It never reopens. */
final class Link {
  /** No call has this id. */
  static final long UNUSED_ID = 1;

  static final Map<String, Object> PING = Map.of("id", UNUSED_ID, "op", "ping");
  static final String PROTOCOL = "holdfast.v1.4.json";

  /** Every server accepts the last one, so its first response can show that it is too old. */
  private static final String OFFERED = PROTOCOL + ", holdfast.v1.json";

  final Endpoint endpoint;
  private final InetAddress address;
  final FlowControl flow = new FlowControl(() -> send(PING));
  private final EventLoop loop;
  private final Socket tcp = new Socket(Proxy.NO_PROXY);

  /** An empty batch ends the writer. */
  private final BlockingQueue<List<Map<String, Object>>> batches = new LinkedTransferQueue<>();

  private final Outbox outbox = new Outbox();
  private List<Map<String, Object>> unsent = new ArrayList<>();
  private WebSocket socket;
  private String defaultOwner;

  long openedAt;
  ClusterReport cluster;
  String region;
  boolean hasEarlyRelease;

  /** The server's other sockets when the link opened. */
  long load;

  Link(EventLoop loop, Endpoint endpoint, InetAddress address) {
    this.loop = loop;
    this.endpoint = endpoint;
    this.address = address;
  }

  /** Blocks until the server has responded to a ping, or until {@link #close}. */
  void open(SSLContext tls, String key) throws IOException {
    defaultOwner = ProcessOwner.get();
    Socket stream = endpoint.connect(tcp, address, tls);
    HttpResponse response = WebSocket.upgrade(endpoint, stream, key, OFFERED);
    if (response.status() != 101) {
      throw Message.rejectionOf(endpoint, response);
    }
    socket = new WebSocket(response.in(), stream.getOutputStream());
    socket.write(Json.write(List.of(PING)));
    Message greeting =
        read().stream()
            .filter(message -> message.status() != 0)
            .findFirst()
            .orElseThrow(() -> new ProtocolException("it does not speak Holdfast's protocol"));
    if (!greeting.code().isEmpty()) {
      throw greeting.toException();
    } else if (!greeting.has("restore")) {
      throw HoldfastException.serverTooOld(endpoint);
    }
    cluster = ClusterReport.of(greeting);
    region = greeting.string("region");
    hasEarlyRelease = greeting.flag("earlyRelease");
    load = greeting.number("load");
    openedAt = EventLoop.now();
  }

  /** Both functions are called on the event loop. */
  void start(Consumer<List<Message>> received, Consumer<HoldfastException> broken) {
    repeat(
        "reader",
        broken,
        () -> {
          List<Message> messages = read();
          loop.post(() -> received.accept(messages));
          return true;
        });
    repeat("writer", broken, this::write);
  }

  /** A session's locks leave the owner to their session. */
  void addDefaultOwner(String op, Map<String, Object> request) {
    if (op.equals("acquire")
        ? !request.containsKey("sessionId")
        : op.equals("adopt") || op.equals("session.open")) {
      request.putIfAbsent("owner", defaultOwner);
    }
  }

  /** Requests of tasks that are already queued on the event loop share frames. */
  void send(Map<String, Object> request) {
    unsent.add(request);
    if (unsent.size() == 1) {
      loop.post(this::flush);
    } else if (unsent.size() == Limits.FRAME_REQUESTS_MAX) {
      flush();
    }
  }

  void close() {
    batches.add(List.of());
    Endpoint.abort(tcp);
  }

  private void flush() {
    if (!unsent.isEmpty()) {
      batches.add(unsent);
      unsent = new ArrayList<>();
    }
  }

  /** Writes one frame. Returns false once the link is closed. */
  private boolean write() throws IOException, InterruptedException {
    var batch = outbox.isEmpty() ? batches.take() : batches.poll();
    for (; batch != null; batch = batches.poll()) {
      if (batch.isEmpty()) {
        return false;
      }
      batch.forEach(outbox::add);
    }
    socket.write(Json.write(outbox.takeFrame()));
    return true;
  }

  private List<Message> read() throws IOException {
    return Message.allOf(Json.read(socket.read()));
  }

  private void repeat(String role, Consumer<HoldfastException> broken, Callable<Boolean> step) {
    Runnable task =
        () -> {
          try {
            try {
              while (step.call()) {}
            } catch (Exception e) {
              var error = UnavailableException.broken(endpoint, e);
              loop.post(() -> broken.accept(error));
            }
          } catch (Error e) {
            loop.fail(e);
          }
        };
    Daemons.newThread(role, task).start();
  }
}
