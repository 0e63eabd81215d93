package dev.holdfast.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.net.ProtocolException;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;

/** An HTTP/1.1 response whose body is still in {@code in}. Header names are in lower case. */
public record HttpResponse(int status, Map<String, String> headers, InputStream in) {
  static HttpResponse read(InputStream in) throws IOException {
    String first = readLine(in);
    if (!first.matches("HTTP/1\\.[01] \\d{3}( .*)?")) {
      throw new ProtocolException("the response is not HTTP");
    }
    Map<String, String> headers = new HashMap<>();
    for (String line = readLine(in); !line.isEmpty(); line = readLine(in)) {
      String[] parts = line.split(":", 2);
      if (parts.length < 2 || headers.size() == Limits.HEADERS_MAX) {
        throw new ProtocolException("the response has invalid headers");
      }
      headers.put(parts[0].toLowerCase(Locale.ROOT), parts[1].strip());
    }
    return new HttpResponse(Integer.parseInt(first.substring(9, 12)), headers, in);
  }

  public String header(String name) {
    return headers.getOrDefault(name, "");
  }

  public String readBody() throws IOException {
    var body = new ByteArrayOutputStream();
    if (header("transfer-encoding").equalsIgnoreCase("chunked")) {
      for (long size; (size = lengthOf(readLine(in).split(";", 2)[0], 16)) != 0; ) {
        append(in, size, body);
        readLine(in);
      }
    } else if (headers.containsKey("content-length")) {
      append(in, lengthOf(header("content-length"), 10), body);
    } else {
      body.write(in.readNBytes(Limits.RECEIVED_BYTES_MAX));
    }
    return body.toString(UTF_8);
  }

  /** Reads exactly {@code length} bytes, unless they would make the message too long. */
  static void append(InputStream in, long length, ByteArrayOutputStream message)
      throws IOException {
    if (length < 0 || length > Limits.RECEIVED_BYTES_MAX - message.size()) {
      throw new ProtocolException("a message is too long");
    }
    byte[] bytes = in.readNBytes((int) length);
    if (bytes.length < length) {
      throw new EOFException();
    }
    message.write(bytes);
  }

  private static long lengthOf(String digits, int radix) throws IOException {
    try {
      return Long.parseLong(digits.strip(), radix);
    } catch (NumberFormatException e) {
      throw new IOException("the response has an invalid length", e);
    }
  }

  private static String readLine(InputStream in) throws IOException {
    var line = new StringBuilder();
    for (int next; (next = in.read()) != '\n'; ) {
      if (next < 0) {
        throw new EOFException();
      } else if (line.length() == Limits.HEADER_BYTES_MAX) {
        throw new ProtocolException("a header of the response is too long");
      }
      line.append((char) next);
    }
    return line.toString().stripTrailing();
  }
}
