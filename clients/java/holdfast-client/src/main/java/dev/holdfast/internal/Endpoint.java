package dev.holdfast.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketException;
import java.net.URI;
import java.net.URISyntaxException;
import java.security.GeneralSecurityException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.SSLSocketFactory;

/**
 * A server's URL. The client speaks HTTP on plain sockets, because {@code java.net.http} completes
 * a handshake on the common pool, and can't choose among a host's addresses.
 */
public record Endpoint(boolean isSecure, String authority, String host, int port, String prefix) {
  // URI.getHost rejects underscores, which the names of containers often have.
  private static final Pattern AUTHORITY =
      Pattern.compile("(?:([\\w.-]+)|\\[([^]]+)])(?::(\\d{1,5}))?");

  private static final Pattern SEPARATOR = Pattern.compile("(?i)\\s*,\\s*(?=(?:http|ws)s?://)");

  /**
   * Parses URLs that are separated by commas. A URL may contain commas, so only a comma before a
   * scheme separates, and none beside a query or fragment.
   */
  public static List<Endpoint> parseList(String urls) {
    if (urls.contains("?") || urls.contains("#")) {
      return List.of(parse(urls));
    }
    return Stream.of(SEPARATOR.split(urls)).map(Endpoint::parse).toList();
  }

  /** Throws {@link IllegalArgumentException} with a message that shows no secret of the URL. */
  public static Endpoint parse(String url) {
    URI uri;
    try {
      uri = new URI(new URI(url).toASCIIString());
    } catch (URISyntaxException e) {
      throw invalid(url);
    }
    String authority = Objects.toString(uri.getRawAuthority(), "");
    if (authority.contains("@")) {
      throw new IllegalArgumentException("The URL must not have credentials: use apiKey");
    }
    var parts = AUTHORITY.matcher(authority);
    String scheme = Objects.toString(uri.getScheme(), "").toLowerCase(Locale.ROOT);
    if (!parts.matches() || !scheme.matches("https?|wss?") || uri.getRawQuery() != null) {
      throw invalid(url);
    }
    boolean isSecure = scheme.matches("https|wss");
    int defaultPort = isSecure ? 443 : 80;
    int port = parts.group(3) == null ? defaultPort : Integer.parseInt(parts.group(3));
    if (port < 1 || port > 0xffff) {
      throw invalid(url);
    }
    String host = Objects.toString(parts.group(1), parts.group(2));
    return new Endpoint(
        isSecure, authority, host, port, uri.getRawPath().replaceFirst("(/v1/ws)?/*$", ""));
  }

  private static IllegalArgumentException invalid(String url) {
    String shown = url.replaceAll("(?s)^.*@|\\?.*", "...");
    return new IllegalArgumentException(
        "The URL must be like http://127.0.0.1:7420, not " + Json.write(shown));
  }

  /**
   * Connects {@code tcp}, and returns the socket to read and write. There is no timeout: another
   * thread ends the connection with {@link #abort}.
   *
   * @param tls null for the JVM's default
   */
  public Socket connect(Socket tcp, InetAddress address, SSLContext tls) throws IOException {
    tcp.setTcpNoDelay(true);
    tcp.connect(new InetSocketAddress(address, port));
    if (!isSecure) {
      return tcp;
    }
    var factory =
        tls == null ? (SSLSocketFactory) SSLSocketFactory.getDefault() : tls.getSocketFactory();
    var secure = (SSLSocket) factory.createSocket(tcp, host, port, true);
    var parameters = secure.getSSLParameters();
    parameters.setEndpointIdentificationAlgorithm("HTTPS");
    secure.setSSLParameters(parameters);
    try {
      secure.startHandshake();
    } catch (SSLHandshakeException e) {
      boolean isDistrusted = e.getCause() instanceof GeneralSecurityException;
      throw isDistrusted
          ? new IOException("its certificate is not trusted: " + e.getMessage(), e)
          : e;
    }
    return secure;
  }

  /** Closes the TCP socket. Closing the TLS socket above it could block behind a write. */
  public static void abort(Socket tcp) {
    try {
      tcp.close();
    } catch (IOException e) {
      Log.write(Level.DEBUG, "A socket could not be closed", e);
    }
  }

  /** Sends a request without a body, and reads the headers of the response. */
  public HttpResponse request(
      Socket socket, String method, String path, String key, String... headers) throws IOException {
    List<String> lines =
        new ArrayList<>(List.of(method + " " + prefix + path + " HTTP/1.1", "Host: " + authority));
    Collections.addAll(lines, headers);
    if (!key.isEmpty()) {
      lines.add("Authorization: Bearer " + key);
    }
    socket.getOutputStream().write((String.join("\r\n", lines) + "\r\n\r\n").getBytes(UTF_8));
    try {
      return HttpResponse.read(new BufferedInputStream(socket.getInputStream()));
    } catch (EOFException | SocketException e) {
      if (isSecure || socket.isClosed()) {
        throw e;
      }
      // That is all that a port with TLS does with a plain request.
      throw new IOException(
          "the server closed the connection without a response; if it takes only TLS, use https://",
          e);
    }
  }

  @Override
  public String toString() {
    return (isSecure ? "https://" : "http://") + authority + prefix;
  }
}
