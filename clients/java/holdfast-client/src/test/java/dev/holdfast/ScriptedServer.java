package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.holdfast.internal.Json;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import org.java_websocket.WebSocket;
import org.java_websocket.drafts.Draft_6455;
import org.java_websocket.handshake.ClientHandshake;
import org.java_websocket.protocols.Protocol;
import org.java_websocket.server.WebSocketServer;

/** A server whose test writes each response, for orders of events that a real server rarely has. */
final class ScriptedServer extends WebSocketServer implements AutoCloseable {
  /** A request that the server has received. */
  record Request(WebSocket socket, Message message) {
    String op() {
      return message.string("op");
    }

    String token() {
      return message.string("lockToken");
    }

    /** Writes JSON in which apostrophes stand for quotes. */
    void send(String json) {
      socket.send(json.replace('\'', '"'));
    }

    String responseOf(int status, String fields) {
      return "{'id':" + message.number("id") + ",'status':" + status + fields + "}";
    }

    void respond(int status) {
      send(responseOf(status, ""));
    }

    void reject(int status, String code) {
      send(responseOf(status, ",'code':'" + code + "','retryable':" + (status > 500)));
    }

    String grantOf(long expiresInMs) {
      int status = message.string("op").equals("renew") ? 200 : 201;
      return responseOf(
          status, ",'fencingToken':7,'ttlMs':" + expiresInMs + ",'expiresInMs':" + expiresInMs);
    }

    void grant(long expiresInMs) {
      send(grantOf(expiresInMs));
    }

    String lossEvent() {
      return "{'event':'lost','reason':'forced','lockToken':'" + token() + "'}";
    }
  }

  /** While it is set, each connection is closed at its next request. */
  volatile boolean isDown;

  volatile long restore;
  volatile boolean hasEarlyRelease;

  private final BlockingQueue<Request> requests = new LinkedBlockingQueue<>();
  private final CompletableFuture<Void> started = new CompletableFuture<>();

  ScriptedServer() {
    super(
        new InetSocketAddress(InetAddress.getLoopbackAddress(), 0),
        1,
        List.of(new Draft_6455(List.of(), List.of(new Protocol(Link.PROTOCOL)))));
    setTcpNoDelay(true);
    start();
    started.join();
  }

  String url() {
    return "http://127.0.0.1:" + getPort();
  }

  /** Returns the next request other than a ping. */
  Request next() throws InterruptedException {
    return requests.take();
  }

  Request next(String op) throws InterruptedException {
    Request request = next();
    assertEquals(op, request.op());
    return request;
  }

  @Override
  public void onMessage(WebSocket socket, String frame) {
    try {
      for (Message message : Message.allOf(Json.read(frame))) {
        var request = new Request(socket, message);
        if (isDown) {
          socket.close();
        } else if (message.string("op").equals("ping")) {
          String cluster = ",'cluster':'0123456789abcdef','storage':'embedded','restore':";
          request.send(
              request.responseOf(200, cluster + restore + ",'earlyRelease':" + hasEarlyRelease));
        } else {
          requests.add(request);
        }
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  @Override
  public void onStart() {
    started.complete(null);
  }

  @Override
  public void onError(WebSocket socket, Exception e) {
    started.completeExceptionally(e);
  }

  @Override
  public void onOpen(WebSocket socket, ClientHandshake handshake) {}

  @Override
  public void onClose(WebSocket socket, int code, String reason, boolean remote) {}

  @Override
  public void close() throws InterruptedException {
    stop();
  }
}
