package dev.holdfast;

/** Keeps the span of a lock current on one thread, which must also close it. */
public interface SpanScope extends AutoCloseable {
  /** The scope of a lock that has no span. */
  SpanScope NONE = () -> {};

  @Override
  void close();
}
