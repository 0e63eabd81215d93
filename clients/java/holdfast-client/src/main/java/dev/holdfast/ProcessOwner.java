package dev.holdfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import dev.holdfast.internal.Limits;
import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;

/** The default owner, such as "orders@web-2:4711". */
final class ProcessOwner {
  private static String label;

  private ProcessOwner() {}

  /** Empty without a host name. The first call may block, so the event loop must not make it. */
  static synchronized String get() {
    if (label == null) {
      String given = fromEnvironment();
      label = given.isEmpty() ? of(program(), hostName(), ProcessHandle.current().pid()) : given;
    }
    return label;
  }

  /** Returns the value of HOLDFAST_OWNER, which may be empty. Throws if it is invalid. */
  static String fromEnvironment() {
    String given = variable("HOLDFAST_OWNER");
    if (given.chars().anyMatch(Character::isISOControl)) {
      throw HoldfastException.badRequest("HOLDFAST_OWNER must not have control characters");
    }
    return Checks.string("HOLDFAST_OWNER", given, Limits.LABEL_BYTES_MAX);
  }

  private static String program() {
    String service = variable("OTEL_SERVICE_NAME");
    if (!service.isEmpty()) {
      return service;
    }
    String command = System.getProperty("sun.java.command", "java");
    return programOf(command, System.getProperty("java.class.path", ""));
  }

  private static String variable(String name) {
    return System.getenv().getOrDefault(name, "");
  }

  /** Follows "The default owner" in docs/internals/clients.md. */
  static String of(String givenProgram, String givenHost, long pid) {
    if (givenHost.isEmpty()) {
      return "";
    }
    String program = givenProgram.replaceAll("[^\\p{L}\\p{N}._-]|\\A\\z", "_");
    String host = givenHost.replaceAll("[^\\w.-]", "_");
    int left = Limits.DEFAULT_OWNER_BYTES_MAX - ("@:" + pid).length();
    int hostMax = left - Math.min(bytesOf(program), Limits.PROGRAM_BYTES_KEPT);
    if (host.length() > hostMax) {
      host = host.split("\\.", 2)[0];
      host = host.substring(Math.max(0, host.length() - hostMax));
    }
    while (bytesOf(program) > left - host.length()) {
      program = program.substring(0, program.offsetByCodePoints(program.length(), -1));
    }
    return program + "@" + host + ":" + pid;
  }

  /** The command is a jar, which is then the class path too, or a main class, and its arguments. */
  static String programOf(String command, String classPath) {
    if (classPath.matches(".*\\.[jw]ar") && command.startsWith(classPath)) {
      return new File(classPath).getName().replaceFirst("\\.[jw]ar$", "");
    }
    return command.split(" ", 2)[0].replaceFirst(".*[./]", "");
  }

  private static String hostName() {
    // getLocalHost also resolves the name, which is slow or fails in many containers.
    Path onLinux = Path.of("/proc/sys/kernel/hostname");
    try {
      return Files.isReadable(onLinux)
          ? Files.readAllLines(onLinux).stream().findFirst().orElse("")
          : InetAddress.getLocalHost().getHostName();
    } catch (IOException | SecurityException e) {
      return "";
    }
  }

  private static int bytesOf(String string) {
    return string.getBytes(UTF_8).length;
  }
}
