package dev.holdfast;

import static dev.holdfast.HoldfastException.badRequest;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.ByteArrayInputStream;
import java.io.IOException;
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

/** Reads the variables that configure the commands. An empty one counts as unset. */
final class Environment {
  private static final String INLINE_PREFIX = "base64:";
  private static final Pattern PEM_BLOCKS =
      Pattern.compile("-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----");
  private static final String ALLOWED =
      "; allowed: a PEM file, its text, or " + INLINE_PREFIX + " and a certificate in base64";

  private Environment() {}

  /** Passes the variable to {@code use} if it is set, and adds its name to an error. */
  static <T> Optional<T> read(String name, Function<String, T> use) {
    try {
      return valueOf(name).map(use);
    } catch (HoldfastException e) {
      throw badRequest(name + " is invalid: " + e.getMessage());
    }
  }

  /** Returns a context that trusts HOLDFAST_CA besides the JVM's authorities. */
  static Optional<SSLContext> tls() {
    return valueOf("HOLDFAST_CA")
        .map(value -> alsoTrusting(blocksIn(value).stream().map(Environment::parse).toList()));
  }

  private static Optional<String> valueOf(String name) {
    return Optional.ofNullable(System.getenv(name)).map(String::strip).filter(v -> !v.isEmpty());
  }

  /** Returns each certificate in base64. */
  private static List<String> blocksIn(String value) {
    if (value.startsWith(INLINE_PREFIX)) {
      return List.of(value.substring(INLINE_PREFIX.length()));
    }
    String text;
    try {
      text = value.contains("-----BEGIN") ? value : Files.readString(Path.of(value), ISO_8859_1);
    } catch (IOException | InvalidPathException e) {
      throw badRequest("the file of HOLDFAST_CA can't be read: " + e);
    }
    List<String> blocks = PEM_BLOCKS.matcher(text).results().map(one -> one.group(1)).toList();
    if (blocks.isEmpty()) {
      throw badRequest("HOLDFAST_CA has no certificate in ASCII" + ALLOWED);
    }
    return blocks;
  }

  private static Certificate parse(String block) {
    try {
      var der = new ByteArrayInputStream(Base64.getMimeDecoder().decode(block));
      return CertificateFactory.getInstance("X.509").generateCertificate(der);
    } catch (CertificateException | IllegalArgumentException e) {
      throw badRequest("HOLDFAST_CA has a damaged certificate" + ALLOWED);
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
