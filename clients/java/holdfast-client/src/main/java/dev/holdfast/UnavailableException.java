package dev.holdfast;

import dev.holdfast.internal.Endpoint;
import java.io.EOFException;

/** No server responded in time, although the client retried. */
public final class UnavailableException extends HoldfastException {
  private static final long serialVersionUID = 1;

  UnavailableException(String message, Throwable cause) {
    super("unavailable", message, true, cause);
  }

  static UnavailableException broken(Endpoint endpoint, Throwable cause) {
    String detail = cause instanceof EOFException ? "the server closed it" : cause.toString();
    return new UnavailableException("No connection to " + endpoint + ": " + detail, cause);
  }

  static UnavailableException failedTask() {
    return new UnavailableException("An error in the client's thread ended the call", null);
  }

  static UnavailableException silent(Object servers) {
    return new UnavailableException("No response from " + servers, null);
  }
}
