package dev.holdfast.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.ProtocolException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;
import java.util.Base64;

/** The client's side of RFC 6455, for text messages. One thread reads, and any thread writes. */
public final class WebSocket {
  private static final int CONTINUATION = 0;
  private static final int TEXT = 1;
  private static final int CLOSE = 8;
  private static final int PING = 9;
  private static final int PONG = 10;
  private static final int FINAL = 0x80;
  private static final int MASKED = 0x80;
  private static final int LENGTH_16 = 126;
  private static final int LENGTH_64 = 127;
  private static final int HEADER_BYTES = 14;
  private static final SecureRandom RANDOM = new SecureRandom();

  private final DataInputStream in;
  private final OutputStream out;

  public WebSocket(InputStream in, OutputStream out) {
    this.in = new DataInputStream(in);
    this.out = out;
  }

  /** Sends the handshake. The server has accepted it if the status is 101. */
  public static HttpResponse upgrade(Endpoint endpoint, Socket socket, String key, String protocols)
      throws IOException {
    String nonce = Base64.getEncoder().encodeToString(randomBytes(16));
    var response =
        endpoint.request(
            socket,
            "GET",
            "/v1/ws",
            key,
            "Connection: Upgrade",
            "Upgrade: websocket",
            "Sec-WebSocket-Version: 13",
            "Sec-WebSocket-Key: " + nonce,
            "Sec-WebSocket-Protocol: " + protocols);
    if (response.status() == 101
        && !response.header("sec-websocket-accept").equals(acceptOf(nonce))) {
      throw new ProtocolException("the WebSocket handshake is invalid");
    }
    return response;
  }

  /** Returns the next message, and responds to pings meanwhile. */
  public String read() throws IOException {
    var message = new ByteArrayOutputStream();
    while (true) {
      int first = in.readUnsignedByte();
      int opcode = first & ~FINAL;
      var payload = opcode < CLOSE ? message : new ByteArrayOutputStream();
      HttpResponse.append(in, readLength(), payload);
      switch (opcode) {
        case TEXT, CONTINUATION -> {
          if ((first & FINAL) != 0) {
            return message.toString(UTF_8);
          }
        }
        case PING -> writeFrame(PONG, payload.toByteArray());
        case PONG -> {}
        case CLOSE -> {
          String code =
              payload.size() < 2
                  ? ""
                  : " with code " + ByteBuffer.wrap(payload.toByteArray()).getShort();
          throw new IOException("the server closed the WebSocket" + code);
        }
        default -> throw new ProtocolException("a frame has the unexpected type " + opcode);
      }
    }
  }

  public void write(String message) throws IOException {
    writeFrame(TEXT, message.getBytes(UTF_8));
  }

  private long readLength() throws IOException {
    int length = in.readUnsignedByte();
    if ((length & MASKED) != 0) {
      throw new ProtocolException("a frame from the server is masked");
    }
    return switch (length) {
      case LENGTH_16 -> in.readUnsignedShort();
      case LENGTH_64 -> in.readLong();
      default -> length;
    };
  }

  private synchronized void writeFrame(int opcode, byte[] payload) throws IOException {
    byte[] bytes = new byte[HEADER_BYTES + payload.length];
    var frame = ByteBuffer.wrap(bytes).put((byte) (FINAL | opcode));
    if (payload.length < LENGTH_16) {
      frame.put((byte) (MASKED | payload.length));
    } else if (payload.length <= 0xffff) {
      frame.put((byte) (MASKED | LENGTH_16)).putShort((short) payload.length);
    } else {
      frame.put((byte) (MASKED | LENGTH_64)).putLong(payload.length);
    }
    byte[] mask = randomBytes(4);
    int start = frame.put(mask).position();
    for (int i = 0; i < payload.length; i++) {
      bytes[start + i] = (byte) (payload[i] ^ mask[i & 3]);
    }
    out.write(bytes, 0, start + payload.length);
  }

  private static byte[] randomBytes(int count) {
    byte[] bytes = new byte[count];
    RANDOM.nextBytes(bytes);
    return bytes;
  }

  private static String acceptOf(String nonce) throws IOException {
    try {
      byte[] salted = (nonce + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").getBytes(UTF_8);
      return Base64.getEncoder().encodeToString(MessageDigest.getInstance("SHA-1").digest(salted));
    } catch (NoSuchAlgorithmException e) {
      throw new IOException("a WebSocket handshake needs SHA-1", e);
    }
  }
}
