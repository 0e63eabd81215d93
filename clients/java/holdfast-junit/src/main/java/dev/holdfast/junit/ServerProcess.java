package dev.holdfast.junit;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import dev.holdfast.internal.Json;
import java.io.EOFException;
import java.io.IOException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * Runs "holdfast test-server", and exchanges lines of JSON with it. The server ends when its input
 * closes, which is at the JVM's exit.
 */
final class ServerProcess {
  /** For the start and for each command. Only a server that hangs takes this long. */
  private static final long RESPONSE_SECONDS = 60;

  private static ServerProcess shared;

  private final String program;
  private final Process process;

  ServerProcess(String program) {
    this.program = program;
    try {
      process =
          new ProcessBuilder(program, "test-server")
              .redirectError(ProcessBuilder.Redirect.INHERIT)
              .start();
    } catch (IOException e) {
      throw new IllegalStateException(
          e.getMessage()
              + ". Unpack a release's archive, and put its bin/holdfast on the PATH or its"
              + " absolute path in HOLDFAST_PROGRAM. On macOS, install the server's npm tarball"
              + " instead (docs/guides/installing.md)",
          e);
    }
    var _ = exchange("");
  }

  static synchronized ServerProcess shared() {
    if (shared == null) {
      String given = System.getenv().getOrDefault("HOLDFAST_PROGRAM", "");
      shared = new ServerProcess(given.isEmpty() ? "holdfast" : given);
    }
    return shared;
  }

  Map<?, ?> send(Map<String, ?> command) {
    Map<?, ?> response = exchange(Json.write(command) + "\n");
    if (response.get("error") instanceof String error) {
      throw new IllegalStateException(error);
    }
    return response;
  }

  private synchronized Map<?, ?> exchange(String request) {
    var watchdog = new CompletableFuture<Process>();
    var _ = watchdog.orTimeout(RESPONSE_SECONDS, SECONDS).exceptionally(_ -> kill());
    try {
      process.outputWriter(UTF_8).append(request).flush();
      String line = process.inputReader(UTF_8).readLine();
      if (line == null) {
        throw new EOFException();
      }
      return (Map<?, ?>) Json.read(line);
    } catch (IOException e) {
      throw new IllegalStateException(
          "%s test-server has ended with status %d; see its standard error"
              .formatted(program, kill().exitValue()),
          e);
    } finally {
      watchdog.complete(process);
    }
  }

  private Process kill() {
    return process.destroyForcibly().onExit().join();
  }
}
