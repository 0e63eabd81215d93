package dev.holdfast.internal;

import java.io.EOFException;
import java.io.IOException;
import java.io.StringWriter;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.core.ObjectReadContext;
import tools.jackson.core.ObjectWriteContext;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.StreamWriteConstraints;
import tools.jackson.core.json.JsonFactory;

/** Converts between JSON and maps, lists, strings, numbers, booleans and null. */
public final class Json {
  /** Jackson's default is less than the service allows for metadata. */
  private static final int DEPTH_MAX = 2 * Limits.JSON_DEPTH_MAX;

  private static final JsonFactory FACTORY =
      JsonFactory.builder()
          .streamReadConstraints(StreamReadConstraints.builder().maxNestingDepth(DEPTH_MAX).build())
          .streamWriteConstraints(
              StreamWriteConstraints.builder().maxNestingDepth(DEPTH_MAX).build())
          .build();

  private Json() {}

  public static Object read(String json) throws IOException {
    try (JsonParser parser = FACTORY.createParser(ObjectReadContext.empty(), json)) {
      Object value = readValue(parser, parser.nextToken());
      if (parser.nextToken() != null) {
        throw new IOException("there is more than one JSON value");
      }
      return value;
    } catch (JacksonException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  /** Throws {@link IllegalArgumentException} if the value contains another type. */
  public static String write(Object value) {
    var json = new StringWriter();
    try (JsonGenerator generator = FACTORY.createGenerator(ObjectWriteContext.empty(), json)) {
      writeValue(generator, value, 0);
    } catch (IOException | JacksonException e) {
      throw new IllegalArgumentException(e.getMessage(), e);
    }
    return json.toString();
  }

  private static Object readValue(JsonParser parser, JsonToken token) throws IOException {
    if (token == null) {
      throw new EOFException("there is no JSON value");
    }
    return switch (token) {
      case START_OBJECT -> {
        Map<String, Object> fields = new LinkedHashMap<>();
        for (String name; (name = parser.nextName()) != null; ) {
          fields.put(name, readValue(parser, parser.nextToken()));
        }
        yield Collections.unmodifiableMap(fields);
      }
      case START_ARRAY -> {
        List<Object> items = new ArrayList<>();
        while (parser.nextToken() != JsonToken.END_ARRAY) {
          items.add(readValue(parser, parser.currentToken()));
        }
        yield Collections.unmodifiableList(items);
      }
      case VALUE_STRING -> parser.getString();
      case VALUE_NUMBER_INT, VALUE_NUMBER_FLOAT -> parser.getNumberValue();
      case VALUE_TRUE, VALUE_FALSE -> parser.getBooleanValue();
      default -> null;
    };
  }

  private static void writeValue(JsonGenerator out, Object value, int depth) throws IOException {
    if (depth > Limits.JSON_DEPTH_MAX) {
      throw new IOException("it is nested too deeply, or contains itself");
    }
    switch (value) {
      case null -> out.writeNull();
      case String string -> out.writeString(string);
      case Boolean flag -> out.writeBoolean(flag);
      case Long number -> out.writeNumber(number);
      case Number number when !Double.isFinite(number.doubleValue()) ->
          throw new IOException("JSON has no number " + number);
      case Number number -> out.writeNumber(new BigDecimal(number.toString()));
      case Map<?, ?> fields -> {
        out.writeStartObject();
        for (var field : fields.entrySet()) {
          out.writeName(String.valueOf(field.getKey()));
          writeValue(out, field.getValue(), depth + 1);
        }
        out.writeEndObject();
      }
      case Collection<?> items -> {
        out.writeStartArray();
        for (Object item : items) {
          writeValue(out, item, depth + 1);
        }
        out.writeEndArray();
      }
      default -> throw new IOException("JSON has no type for " + value.getClass().getName());
    }
  }
}
