package dev.holdfast;

import dev.holdfast.internal.Endpoint;
import dev.holdfast.internal.HttpResponse;
import dev.holdfast.internal.Json;
import java.io.IOException;
import java.util.List;
import java.util.Map;

/** A response, an event or a problem document. An absent field reads as empty, 0 or false. */
record Message(Map<String, Object> fields) {
  @SuppressWarnings("unchecked") // The keys of JSON objects are strings.
  static Message of(Object json) {
    return new Message(json instanceof Map ? (Map<String, Object>) json : Map.of());
  }

  static List<Message> allOf(Object json) {
    return json instanceof List<?> items
        ? items.stream().map(Message::of).toList()
        : List.of(of(json));
  }

  /** Takes only Holdfast's own response as final. Whatever a proxy says may change. */
  static HoldfastException rejectionOf(Endpoint endpoint, HttpResponse response) {
    IOException unreadable = null;
    try {
      Message problem = of(Json.read(response.readBody()));
      if (problem.string("type").equals("urn:holdfast:error:" + problem.code())) {
        return problem.toException();
      }
    } catch (IOException e) {
      unreadable = e;
    }
    String location = response.header("location");
    // The query of a login page may have secrets.
    String what =
        location.isEmpty()
            ? "that is not Holdfast's response"
            : "it redirects to " + Json.write(location.split("[?#]", 2)[0]);
    return new UnavailableException(
        endpoint + " responded with status " + response.status() + ": " + what, unreadable);
  }

  boolean has(String name) {
    return fields.get(name) != null;
  }

  String string(String name) {
    return fields.get(name) instanceof String string ? string : "";
  }

  long number(String name) {
    return fields.get(name) instanceof Number number ? number.longValue() : 0;
  }

  boolean flag(String name) {
    return fields.get(name) instanceof Boolean flag && flag;
  }

  Message object(String name) {
    return of(fields.get(name));
  }

  List<Message> list(String name) {
    return has(name) ? allOf(fields.get(name)) : List.of();
  }

  List<Long> numbers(String name) {
    return fields.get(name) instanceof List<?> items
        ? items.stream().map(item -> item instanceof Number n ? n.longValue() : 0L).toList()
        : List.of();
  }

  String code() {
    return string("code");
  }

  long status() {
    return number("status");
  }

  /** Returns whether the claim or session of the request does not exist any more. */
  boolean isGone() {
    return status() == 410;
  }

  HoldfastException toException() {
    if (list("errors").stream().anyMatch(error -> error.string("pointer").equals("/op"))) {
      String tooOld =
          "The server is too old for this call: upgrade it to the version of this client";
      return new HoldfastException("server_too_old", tooOld, false, null);
    }
    var message = new StringBuilder(code());
    if (has("detail")) {
      message.append(": ").append(string("detail"));
    }
    for (Message error : list("errors")) {
      message
          .append("; ")
          .append(error.string("pointer"))
          .append(' ')
          .append(error.string("detail"));
    }
    return new HoldfastException(code(), message.toString(), this);
  }
}
