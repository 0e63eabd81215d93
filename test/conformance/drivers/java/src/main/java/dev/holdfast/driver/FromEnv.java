package dev.holdfast.driver;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastException;
import java.time.Duration;
import java.util.function.Supplier;

/** See environment.clients.serial.full.test.ts. */
public final class FromEnv {
  private FromEnv() {}

  public static void main(String[] args) {
    report(() ->
        Holdfast.fromEnv(builder -> {
          var patient = builder.timeout(Duration.ofMinutes(2));
          return args[0].equals("options") ? patient.apiKey(args[2]).clusterId(args[3]) : patient;
        }));
    if (args[0].equals("both")) {
      report(Holdfast.builder(args[1]).apiKey(args[2]).timeout(Duration.ofMillis(500))::connect);
    }
  }

  private static void report(Supplier<Holdfast> connect) {
    try (var client = connect.get()) {
      var _ = client.get("a");
      System.out.println("ok");
    } catch (HoldfastException e) {
      System.out.println(e.code() + ": " + e.getMessage());
    }
  }
}
