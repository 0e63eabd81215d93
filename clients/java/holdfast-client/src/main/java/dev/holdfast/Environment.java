package dev.holdfast;

import static dev.holdfast.HoldfastException.badRequest;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import dev.holdfast.internal.Log;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/**
 * Reads the variables that configure the commands. An empty one counts as unset. The rules of all
 * languages are the cases in test/conformance/variables.json.
 */
final class Environment {
  private static final String INLINE_PREFIX = "base64:";
  private static final Pattern PEM_BODIES =
      Pattern.compile("-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]*)");

  /** Line ends, also as an escape, indentation, quotes and padding. */
  private static final Pattern NOT_BASE64 = Pattern.compile("\\\\[rnt]|[^A-Za-z0-9+/]");

  /** A value that was read from a file may begin with a byte order mark. */
  private static final Pattern PADDING = Pattern.compile("(?U)^[\\s\\uFEFF]+|\\s+$");

  /** The bundle of all public authorities has about 200 KB. */
  private static final int FILE_BYTES_MAX = 4_194_304;

  private static final String ALLOWED =
      "; allowed: a PEM file, its text, or " + INLINE_PREFIX + " and the file in base64";

  private Environment() {}

  /** Passes the variable to {@code use} if it is set, and adds its name to an error. */
  static <T> Optional<T> read(String name, Function<String, T> use) {
    try {
      return valueOf(name).map(use);
    } catch (HoldfastException e) {
      throw invalid(name + " is invalid: " + e.getMessage());
    }
  }

  static Credentials credentials() {
    String key = read("HOLDFAST_API_KEY", value -> Checks.key("apiKey", value)).orElse("");
    String hint =
        key.isEmpty()
            ? "HOLDFAST_API_KEY is not set."
            : "The key in HOLDFAST_API_KEY was rejected.";
    return new Credentials(() -> key, false, hint);
  }

  /** Returns a context that trusts HOLDFAST_CA besides the JVM's authorities. */
  static Optional<SSLContext> tls() {
    return valueOf("HOLDFAST_CA").map(value -> alsoTrusting(certificatesIn(contentOf(value))));
  }

  private static Optional<String> valueOf(String name) {
    return Optional.ofNullable(System.getenv(name))
        .map(value -> PADDING.matcher(value).replaceAll(""))
        .filter(value -> !value.isEmpty());
  }

  /** The value may be a misplaced API key. */
  private static HoldfastException invalid(String message) {
    return badRequest(message.replaceAll("\\bhf_[\\w-]+", "hf_..."));
  }

  private static byte[] contentOf(String value) {
    if (value.startsWith(INLINE_PREFIX)) {
      return decode(value.substring(INLINE_PREFIX.length()));
    }
    if (value.contains("-----BEGIN")) {
      return value.getBytes(ISO_8859_1);
    }
    try (var file = Files.newInputStream(Path.of(value))) {
      byte[] content = file.readNBytes(FILE_BYTES_MAX + 1);
      if (content.length > FILE_BYTES_MAX) {
        throw new IOException("it has more than " + FILE_BYTES_MAX + " bytes");
      }
      return content;
    } catch (IOException | InvalidPathException e) {
      throw invalid("the file of HOLDFAST_CA can't be read: " + e + ALLOWED);
    }
  }

  private static List<Certificate> certificatesIn(byte[] content) {
    // UTF-16 is ASCII with zero bytes. A file without PEM may be one certificate in DER.
    String text = new String(content, ISO_8859_1).replace("\0", "");
    List<byte[]> inPem =
        PEM_BODIES.matcher(text).results().map(one -> decode(one.group(1))).toList();
    List<byte[]> blocks = inPem.isEmpty() ? List.of(content) : inPem;
    List<Certificate> certificates = new ArrayList<>();
    List<String> skipped = new ArrayList<>();
    for (int i = 0; i < blocks.size(); i++) {
      String number = Integer.toString(i + 1);
      parse(blocks.get(i)).ifPresentOrElse(certificates::add, () -> skipped.add(number));
    }
    if (certificates.isEmpty()) {
      throw badRequest("HOLDFAST_CA has no certificate that can be parsed" + ALLOWED);
    }
    if (!skipped.isEmpty()) {
      String which = String.join(", ", skipped) + " of " + blocks.size();
      Log.write(Level.WARNING, "HOLDFAST_CA: skipped what can't be parsed: certificate " + which);
    }
    return certificates;
  }

  /** Returns nothing, which is no certificate, if the text is damaged. */
  private static byte[] decode(String text) {
    try {
      return Base64.getDecoder().decode(NOT_BASE64.matcher(text).replaceAll(""));
    } catch (IllegalArgumentException e) {
      return new byte[0];
    }
  }

  private static Optional<Certificate> parse(byte[] der) {
    try {
      var input = new ByteArrayInputStream(der);
      Certificate certificate = CertificateFactory.getInstance("X.509").generateCertificate(input);
      // The bytes after a certificate are OpenSSL's trust settings, which may forbid its use.
      return input.available() == 0 ? Optional.of(certificate) : Optional.empty();
    } catch (CertificateException e) {
      return Optional.empty();
    }
  }

  private static SSLContext alsoTrusting(List<Certificate> authorities) {
    try {
      List<Certificate> all = new ArrayList<>(authorities);
      for (TrustManager manager : managersOf(null)) {
        if (manager instanceof X509TrustManager ofJvm) {
          all.addAll(List.of(ofJvm.getAcceptedIssuers()));
        }
      }
      var store = KeyStore.getInstance(KeyStore.getDefaultType());
      store.load(null, null);
      for (Certificate one : all) {
        store.setCertificateEntry("authority-" + store.size(), one);
      }
      var context = SSLContext.getInstance("TLS");
      context.init(null, managersOf(store), null);
      return context;
    } catch (GeneralSecurityException | IOException e) {
      throw badRequest("This JVM can't trust HOLDFAST_CA: " + e);
    }
  }

  /** A null store stands for the JVM's own. */
  private static TrustManager[] managersOf(KeyStore store) throws GeneralSecurityException {
    var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory.getTrustManagers();
  }
}
