package dev.holdfast.player;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.context.Context;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.metrics.InstrumentSelector;
import io.opentelemetry.sdk.metrics.SdkMeterProvider;
import io.opentelemetry.sdk.metrics.View;
import io.opentelemetry.sdk.metrics.data.HistogramPointData;
import io.opentelemetry.sdk.metrics.data.LongPointData;
import io.opentelemetry.sdk.metrics.data.MetricData;
import io.opentelemetry.sdk.metrics.data.PointData;
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader;
import io.opentelemetry.sdk.trace.ReadWriteSpan;
import io.opentelemetry.sdk.trace.ReadableSpan;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.SpanProcessor;
import io.opentelemetry.sdk.trace.data.SpanData;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;

/** OpenTelemetry's SDK, with a processor and a meter that throw or stall on request. */
final class Sdk {
  final OpenTelemetry openTelemetry;
  private final List<SpanData> spans = new CopyOnWriteArrayList<>();
  private final InMemoryMetricReader reader = InMemoryMetricReader.create();
  private final AtomicReference<String> fault = new AtomicReference<>("");
  private volatile Duration stall;

  private final class Processor implements SpanProcessor {
    @Override
    public void onStart(Context parent, ReadWriteSpan span) {
      failAt("start", "nothing");
    }

    @Override
    public void onEnd(ReadableSpan span) {
      failAt("end", "exporter");
      spans.add(span.toSpanData());
    }

    @Override
    public boolean isStartRequired() {
      return true;
    }

    @Override
    public boolean isEndRequired() {
      return true;
    }
  }

  Sdk() {
    // The SDK calls the filter for each measurement.
    View view = View.builder().setAttributeFilter(_ -> failAt("end", "meter")).build();
    var meters = SdkMeterProvider.builder().registerMetricReader(reader);
    meters.registerView(InstrumentSelector.builder().setName("*").build(), view);
    openTelemetry =
        OpenTelemetrySdk.builder()
            .setTracerProvider(
                SdkTracerProvider.builder().addSpanProcessor(new Processor()).build())
            .setMeterProvider(meters.build())
            .build();
  }

  Span start(String name) {
    return openTelemetry.getTracer("player").spanBuilder(name).startSpan();
  }

  void setFault(String name, Duration time) {
    stall = time;
    fault.set(name);
  }

  List<Map<String, Object>> spans() {
    return spans.stream().map(Sdk::describe).toList();
  }

  List<Map<String, Object>> points() {
    List<Map<String, Object>> all = new ArrayList<>();
    for (MetricData metric : reader.collectAllMetrics()) {
      metric.getData().getPoints().forEach(point -> all.add(describe(metric, point)));
    }
    return all;
  }

  private boolean failAt(String moment, String part) {
    String now = fault.get();
    if (now.equals(moment + " throws")) {
      throw new IllegalArgumentException("broken");
    } else if (now.equals(part + " stalls once")) {
      fault.set("");
      try {
        Thread.sleep(stall);
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
    }
    return true;
  }

  private static Map<String, Object> describe(SpanData span) {
    Map<String, Object> fields =
        fieldsOf(
            span.getInstrumentationScopeInfo().getName(), span.getName(), span.getAttributes());
    fields.put("kind", span.getKind().name().toLowerCase(Locale.ROOT));
    fields.put("traceId", span.getTraceId());
    fields.put("spanId", span.getSpanId());
    fields.put("parentId", span.getParentSpanId());
    fields.put("isError", span.getStatus().getStatusCode() == StatusCode.ERROR);
    fields.put("details", span.getStatus().getDescription() + span.getEvents());
    return fields;
  }

  private static Map<String, Object> describe(MetricData metric, PointData point) {
    Map<String, Object> fields =
        fieldsOf(
            metric.getInstrumentationScopeInfo().getName(),
            metric.getName(),
            point.getAttributes());
    fields.put("unit", metric.getUnit());
    fields.put("description", metric.getDescription());
    if (point instanceof HistogramPointData histogram) {
      fields.put("count", histogram.getCount());
      fields.put("sum", histogram.getSum());
      fields.put("buckets", histogram.getBoundaries());
    } else {
      fields.put("count", ((LongPointData) point).getValue());
    }
    return fields;
  }

  private static Map<String, Object> fieldsOf(String scope, String name, Attributes attributes) {
    Map<String, Object> values = new HashMap<>();
    attributes.forEach((key, value) -> values.put(key.getKey(), value));
    return new HashMap<>(Map.of("scope", scope, "name", name, "attributes", values));
  }
}
