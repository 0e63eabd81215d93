package dev.holdfast.internal;

import java.lang.System.Logger.Level;

/**
 * Finds the application's log, and writes to it on the calling thread.
 *
 * <p>A System.Logger normally leads to java.util.logging, whose shutdown hook removes all handlers,
 * including bridges to other libraries. During the JVM's shutdown, warnings therefore go to SLF4J,
 * or to standard error if the application does not use SLF4J.
 */
public final class Loggers {
  private Loggers() {}

  /** Prefers SLF4J at all times. {@code thrown} may be null. */
  public static void warn(String name, String message, Throwable thrown) {
    if (!logToSlf4j(name, Level.WARNING, message, thrown)) {
      log(name, Level.WARNING, message, thrown);
    }
  }

  static void log(String name, Level level, String message, Throwable thrown) {
    if (level.getSeverity() >= Level.WARNING.getSeverity() && isShuttingDown()) {
      if (logToSlf4j(name, level, message, thrown)) {
        return;
      }
      System.err.println(
          level + " " + name + ": " + message + (thrown == null ? "" : ": " + thrown));
    }
    System.getLogger(name).log(level, message, thrown);
  }

  private static boolean isShuttingDown() {
    try {
      Runtime.getRuntime().removeShutdownHook(Thread.currentThread());
      return false;
    } catch (IllegalStateException e) {
      return true;
    }
  }

  /** Uses reflection, so that the client does not depend on SLF4J. */
  private static boolean logToSlf4j(String name, Level level, String message, Throwable thrown) {
    try {
      Object logger =
          Class.forName("org.slf4j.LoggerFactory")
              .getMethod("getLogger", String.class)
              .invoke(null, name);
      if (Class.forName("org.slf4j.helpers.NOPLogger").isInstance(logger)) {
        return false;
      }
      Class.forName("org.slf4j.Logger")
          .getMethod(level == Level.ERROR ? "error" : "warn", String.class, Throwable.class)
          .invoke(logger, message, thrown);
      return true;
    } catch (ReflectiveOperationException | LinkageError e) {
      return false;
    }
  }
}
