package dev.holdfast.opentelemetry;

import dev.holdfast.HoldfastException;
import dev.holdfast.LockLostException;
import dev.holdfast.LockState;
import dev.holdfast.Observer;
import dev.holdfast.SpanScope;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.AttributeKey;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.metrics.DoubleHistogram;
import io.opentelemetry.api.metrics.LongCounter;
import io.opentelemetry.api.metrics.Meter;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanBuilder;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Reports the spans and metrics of a client to OpenTelemetry.
 *
 * <pre>{@code
 * var client = Holdfast.builder(url).observer(new HoldfastTelemetry(openTelemetry)).connect();
 * }</pre>
 *
 * The span of a lock ends when the lock does. It is current in {@link
 * dev.holdfast.Held#makeCurrent}, and in the job of a firing.
 */
public final class HoldfastTelemetry implements Observer {
  private static final String SCOPE = "holdfast";
  private static final AttributeKey<String> KIND = AttributeKey.stringKey("holdfast.kind");
  private static final AttributeKey<String> OUTCOME = AttributeKey.stringKey("holdfast.outcome");
  private static final String LOSS_REASON = "holdfast.loss_reason";
  private static final List<Double> BUCKETS_SECONDS =
      List.of(
          0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0,
          3600.0);

  /** The outcomes that don't make a span an error. */
  private static final Set<String> EXPECTED =
      Set.of(
          "acquired", "completed", "lock_held", "wait_timeout", "already_succeeded", "cancelled");

  /** By kind. A leadership has no such span, because it may last for days. */
  private static final Map<String, String> WORK_SPANS =
      Map.of("lock", "holdfast.using", "group", "holdfast.using", "firing", "holdfast.once");

  private final Tracer tracer;
  private final DoubleHistogram wait;
  private final DoubleHistogram hold;
  private final LongCounter acquires;
  private final LongCounter losses;

  /** With the Java agent, pass {@code GlobalOpenTelemetry.get()}. */
  public HoldfastTelemetry(OpenTelemetry openTelemetry) {
    tracer = openTelemetry.getTracer(SCOPE);
    Meter meter = openTelemetry.getMeter(SCOPE);
    wait = histogram(meter, "holdfast.client.wait.duration", "Time that an acquire took");
    hold = histogram(meter, "holdfast.client.hold.duration", "Time that a lock was held");
    acquires = counter(meter, "holdfast.client.acquires", "{acquire}", "Acquires");
    losses = counter(meter, "holdfast.client.losses", "{lock}", "Lost locks");
  }

  @Override
  public Observation observe(Subject subject) {
    return new Spans(subject);
  }

  private static DoubleHistogram histogram(Meter meter, String name, String description) {
    return meter
        .histogramBuilder(name)
        .setUnit("s")
        .setDescription(description)
        .setExplicitBucketBoundariesAdvice(BUCKETS_SECONDS)
        .build();
  }

  private static LongCounter counter(Meter meter, String name, String unit, String description) {
    return meter.counterBuilder(name).setUnit(unit).setDescription(description).build();
  }

  /**
   * No message or stack is recorded, because the program's errors can contain lock tokens and keys.
   */
  private static void end(Span span, String outcome) {
    span.setAttribute(OUTCOME, outcome);
    if (!EXPECTED.contains(outcome)) {
      span.setAttribute("error.type", outcome).setStatus(StatusCode.ERROR);
    }
    span.end();
  }

  private final class Spans implements Observation {
    private final Subject subject;
    private final Context context;
    private final Span acquire;

    /** May be null. */
    private final Span work;

    /** The reason of the first loss. It is null while no lock is lost. */
    private final AtomicReference<String> loss = new AtomicReference<>();

    Spans(Subject subject) {
      this.subject = subject;
      String name = WORK_SPANS.get(subject.kind());
      work = name == null ? null : describe(name).startSpan();
      context = work == null ? Context.current() : Context.current().with(work);
      acquire =
          describe("holdfast.acquire").setSpanKind(SpanKind.CLIENT).setParent(context).startSpan();
    }

    @Override
    public String traceparent() {
      Map<String, String> headers = new HashMap<>();
      W3CTraceContextPropagator.getInstance().inject(context.with(acquire), headers, Map::put);
      return headers.get("traceparent");
    }

    @Override
    public void rejected(HoldfastException error) {
      error
          .holder()
          .map(LockState.Holder::owner)
          .filter(owner -> !owner.isEmpty())
          .ifPresent(owner -> acquire.setAttribute("holdfast.holder", owner));
      if (error instanceof LockLostException lost) {
        acquire.setAttribute(LOSS_REASON, lost.reason());
      }
    }

    @Override
    public void acquired(String outcome, Duration waited, long fencingToken) {
      if (fencingToken > 0) {
        acquire.setAttribute("holdfast.fencing_token", fencingToken);
      }
      Attributes labels = Attributes.of(KIND, subject.kind(), OUTCOME, outcome);
      wait.record(waited.toNanos() / 1e9, labels, context);
      acquires.add(1, labels, context);
      end(acquire, outcome);
    }

    @Override
    @SuppressWarnings("MustBeClosedChecker")
    public SpanScope makeCurrent() {
      return work == null ? SpanScope.NONE : work.makeCurrent()::close;
    }

    @Override
    public void lockEnded(String outcome, Duration held) {
      Attributes labels = Attributes.of(KIND, subject.kind(), OUTCOME, outcome);
      hold.record(held.toNanos() / 1e9, labels, context);
      if (!outcome.equals("released") && !outcome.equals("detached")) {
        loss.compareAndSet(null, outcome);
        losses.add(1, labels, context);
      }
    }

    @Override
    public void done(String outcome) {
      if (work == null) {
        return;
      }
      if (outcome.equals("lock_lost")) {
        work.setAttribute(LOSS_REASON, loss.get());
      }
      end(work, outcome);
    }

    private SpanBuilder describe(String name) {
      SpanBuilder span = tracer.spanBuilder(name).setAttribute(KIND, subject.kind());
      span.setAttribute("holdfast.lock", subject.names().getFirst());
      return switch (subject.kind()) {
        case "group" -> span.setAttribute("holdfast.lock_count", subject.names().size());
        case "firing" -> span.setAttribute("holdfast.firing", subject.firing());
        default -> span;
      };
    }
  }
}
