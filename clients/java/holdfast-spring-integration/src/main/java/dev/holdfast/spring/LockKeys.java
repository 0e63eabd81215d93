package dev.holdfast.spring;

import static java.util.Objects.requireNonNull;

import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.lang.reflect.RecordComponent;
import java.time.temporal.TemporalAccessor;
import java.util.Collection;
import java.util.Date;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.util.ReflectionUtils;

/** Turns keys into text. JVMs that wrote a key differently would not exclude each other. */
final class LockKeys {
  private final Set<String> warnedTypes = ConcurrentHashMap.newKeySet();

  /** Rejects a key whose text is known to differ, and warns once per type if it may differ. */
  String textOf(Object key) {
    check(requireNonNull(key, "lockKey"));
    return key.toString();
  }

  private void check(Object part) {
    if (part == null || part instanceof String) {
      return;
    }
    String text = part.toString();
    if (text.endsWith("@" + Integer.toHexString(System.identityHashCode(part)))) {
      throw rejection(part, "it has no toString of its own");
    } else if ((part instanceof Set && !(part instanceof SortedSet))
        || (part instanceof Map && !(part instanceof SortedMap))) {
      throw rejection(part, "equal ones can have different orders");
    } else if (part instanceof Date) {
      throw rejection(part, "it is written in the JVM's time zone");
    } else if (part instanceof Collection<?> items) {
      items.forEach(this::check);
    } else if (part instanceof Map<?, ?> map) {
      map.keySet().forEach(this::check);
      map.values().forEach(this::check);
    } else if (part instanceof Optional<?> optional) {
      optional.ifPresent(this::check);
    } else if (!isPlainValue(part)) {
      if (part instanceof Record) {
        checkComponents(part, text);
      }
      warn(part);
    }
  }

  /** A record's own toString may leave components out, and then they don't matter. */
  private void checkComponents(Object key, String text) {
    for (RecordComponent component : key.getClass().getRecordComponents()) {
      Method accessor = component.getAccessor();
      if (accessor.trySetAccessible()) {
        Object value = ReflectionUtils.invokeMethod(accessor, key);
        if (text.contains(String.valueOf(value))) {
          check(value);
        }
      }
    }
  }

  private static boolean isPlainValue(Object part) {
    return part instanceof CharSequence
        || part instanceof Number
        || part instanceof UUID
        || part instanceof Enum
        || part instanceof Boolean
        || part instanceof Character
        || part instanceof TemporalAccessor;
  }

  private static IllegalArgumentException rejection(Object part, String reason) {
    return new IllegalArgumentException(
        "A lock key needs the same text in every JVM, which a %s lacks: %s. Pass a string such as an id"
            .formatted(part.getClass().getTypeName(), reason));
  }

  private void warn(Object part) {
    String type = part.getClass().getName();
    if (warnedTypes.add(type)) {
      String warning =
          "A lock key of type %s may have another text in another JVM: make sure that its toString"
              + " depends only on its value. Changing the text renames the lock, so old and new"
              + " processes would not exclude each other";
      System.getLogger("dev.holdfast.spring").log(Level.WARNING, warning.formatted(type));
    }
  }
}
