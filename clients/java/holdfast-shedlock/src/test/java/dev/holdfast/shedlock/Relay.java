package dev.holdfast.shedlock;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;

/** The network between a client and a server, which a test can take down. */
final class Relay implements AutoCloseable {
  private final ServerSocket listener = new ServerSocket(0, 0, InetAddress.getLoopbackAddress());
  private final List<Socket> sockets = new ArrayList<>();
  private final URI server;
  private boolean isDown;

  private interface Io {
    void run() throws IOException;
  }

  Relay(String url) throws IOException {
    server = URI.create(url);
    inBackground(() -> {
      while (true) {
        forward(listener.accept());
      }
    });
  }

  String url() {
    return "http://127.0.0.1:" + listener.getLocalPort();
  }

  synchronized void setDown(boolean down) throws IOException {
    isDown = down;
    for (Socket socket : sockets) {
      socket.close();
    }
    sockets.clear();
  }

  @Override
  public void close() throws IOException {
    listener.close();
    setDown(true);
  }

  private synchronized void forward(Socket near) throws IOException {
    if (isDown) {
      near.close();
      return;
    }
    var far = new Socket(server.getHost(), server.getPort());
    sockets.addAll(List.of(near, far));
    inBackground(() -> near.getInputStream().transferTo(far.getOutputStream()));
    inBackground(() -> far.getInputStream().transferTo(near.getOutputStream()));
  }

  private static void inBackground(Io io) {
    Runnable task =
        () -> {
          try {
            io.run();
          } catch (IOException e) {
            // The test has closed the socket.
          }
        };
    var thread = new Thread(task);
    thread.setDaemon(true);
    thread.start();
  }
}
