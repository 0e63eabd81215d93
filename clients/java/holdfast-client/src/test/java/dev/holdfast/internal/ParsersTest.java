package dev.holdfast.internal;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import org.java_websocket.drafts.Draft_6455;
import org.java_websocket.enums.Opcode;
import org.java_websocket.framing.FramedataImpl1;
import org.junit.jupiter.api.Test;

/** Seeded tests of the framing. Another library is the other end of the WebSocket. */
class ParsersTest {
  private static final int[] LENGTHS = {0, 1, 125, 126, 127, 65_535, 65_536};

  private final Random random = new Random(1);
  private final Draft_6455 peer = new Draft_6455();

  private String message() {
    return random.nextBoolean()
        ? "x".repeat(LENGTHS[random.nextInt(LENGTHS.length)])
        : "é😀".repeat(random.nextInt(100));
  }

  /** Splits anywhere, also within a character. No part is empty. */
  private List<byte[]> split(String message) {
    byte[] bytes = message.getBytes(UTF_8);
    List<byte[]> parts = new ArrayList<>();
    for (int from = 0; from < bytes.length; ) {
      int to = random.nextBoolean() ? bytes.length : random.nextInt(from, bytes.length) + 1;
      parts.add(Arrays.copyOfRange(bytes, from, to));
      from = to;
    }
    return parts;
  }

  private byte[] frame(Opcode opcode, boolean isFinal, byte[] payload) {
    var frame = FramedataImpl1.get(opcode);
    frame.setFin(isFinal);
    frame.setPayload(ByteBuffer.wrap(payload));
    return peer.createBinaryFrame(frame).array();
  }

  private byte[] fragmented(String message) {
    var wire = new ByteArrayOutputStream();
    wire.writeBytes(frame(Opcode.TEXT, false, new byte[0]));
    split(message).forEach(part -> wire.writeBytes(frame(Opcode.CONTINUOUS, false, part)));
    wire.writeBytes(frame(Opcode.PING, true, "ping".getBytes(UTF_8)));
    wire.writeBytes(frame(Opcode.CONTINUOUS, true, new byte[0]));
    return wire.toByteArray();
  }

  private byte[] chunked(String body) {
    var wire = new StringBuilder("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
    split(body)
        .forEach(part ->
            wire.append("%x;a=b\r\n%s\r\n".formatted(part.length, new String(part, ISO_8859_1))));
    return (wire + "0\r\n\r\n").getBytes(ISO_8859_1);
  }

  private static String bodyOf(byte[] wire) throws IOException {
    return HttpResponse.read(new ByteArrayInputStream(wire)).readBody();
  }

  private static String messageOf(byte[] wire) throws IOException {
    return new WebSocket(new ByteArrayInputStream(wire), OutputStream.nullOutputStream()).read();
  }

  @Test
  void messagesSurviveFragmentsAndPings() throws Exception {
    for (int i = 0; i < 200; i++) {
      String message = message();
      var sent = new ByteArrayOutputStream();
      var socket = new WebSocket(new ByteArrayInputStream(fragmented(message)), sent);
      socket.write(socket.read());
      var frames =
          peer.translateFrame(ByteBuffer.wrap(sent.toByteArray())).stream()
              .map(frame -> frame.getOpcode() + " " + UTF_8.decode(frame.getPayloadData()));
      assertEquals(List.of("PONG ping", "TEXT " + message), frames.toList());
    }
  }

  @Test
  void bodiesSurviveEachEncoding() throws IOException {
    for (int i = 0; i < 200; i++) {
      String body = message();
      String sized =
          "HTTP/1.1 200\r\ncontent-LENGTH: "
              + body.getBytes(UTF_8).length
              + "\r\n\r\n"
              + body
              + "more";
      assertEquals(body, bodyOf(chunked(body)));
      assertEquals(body, bodyOf(sized.getBytes(UTF_8)));
      assertEquals(body, bodyOf(("HTTP/1.0 200 OK\r\n\r\n" + body).getBytes(UTF_8)));
    }
  }

  @Test
  void truncatedInputIsAnError() {
    for (int i = 0; i < 200; i++) {
      byte[] frames = fragmented(message());
      byte[] chunks = chunked(message());
      assertThrows(
          IOException.class, () -> messageOf(Arrays.copyOf(frames, random.nextInt(frames.length))));
      assertThrows(
          IOException.class,
          () -> bodyOf(Arrays.copyOf(chunks, random.nextInt(chunks.length - 2))));
    }
  }

  @Test
  void hugeLengthsAreRejectedBeforeTheyAreRead() {
    for (long length : new long[] {-1, 1L << 32, Long.MAX_VALUE}) {
      byte[] frame = ByteBuffer.allocate(10).putShort((short) 0x817f).putLong(length).array();
      byte[] head = ("HTTP/1.1 200 OK\r\nContent-Length: " + length + "\r\n\r\n").getBytes(UTF_8);
      assertThrows(ProtocolException.class, () -> messageOf(frame));
      assertThrows(ProtocolException.class, () -> bodyOf(head));
    }
  }

  @Test
  void jsonMayBeNestedAsDeeplyAsTheServiceAllows() throws Exception {
    String json = "[".repeat(Limits.JSON_DEPTH_MAX) + "]".repeat(Limits.JSON_DEPTH_MAX);
    assertEquals(json, Json.write(Json.read(json)));
  }
}
