// Package otelholdfast reports the spans and metrics of a Holdfast client to OpenTelemetry:
//
//	client, err := holdfast.New(url, otelholdfast.WithTelemetry())
//
// Spans that begin with the context of a lock are children of its span, which ends when the lock does.
package otelholdfast

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"holdfast.example/holdfast"
)

const (
	scope      = "holdfast"
	lossReason = attribute.Key("holdfast.loss_reason")
)

var (
	bucketsSeconds = []float64{0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 3600}
	// These outcomes don't make a span an error.
	expected = []string{"acquired", "completed", "lock_held", "wait_timeout", "already_succeeded", "cancelled"}
	// By kind. A leadership has no such span, because it may last for days.
	workSpans = map[string]string{"lock": "holdfast.using", "group": "holdfast.using", "firing": "holdfast.once"}
)

// WithTelemetry reports to the global providers, which the program may set later.
func WithTelemetry() holdfast.Option {
	return WithProviders(nil, nil)
}

// WithProviders reports to these providers. Nil stands for the global one.
func WithProviders(traces trace.TracerProvider, metrics metric.MeterProvider) holdfast.Option {
	if traces == nil {
		traces = otel.GetTracerProvider()
	}
	if metrics == nil {
		metrics = otel.GetMeterProvider()
	}
	t, meter := &telemetry{tracer: traces.Tracer(scope)}, metrics.Meter(scope)
	seconds, buckets := metric.WithUnit("s"), metric.WithExplicitBucketBoundaries(bucketsSeconds...)
	var errs [4]error
	t.wait, errs[0] = meter.Float64Histogram("holdfast.client.wait.duration", seconds, buckets, metric.WithDescription("Time that an acquire took"))
	t.hold, errs[1] = meter.Float64Histogram("holdfast.client.hold.duration", seconds, buckets, metric.WithDescription("Time that a lock was held"))
	t.acquires, errs[2] = meter.Int64Counter("holdfast.client.acquires", metric.WithUnit("{acquire}"), metric.WithDescription("Acquires"))
	t.losses, errs[3] = meter.Int64Counter("holdfast.client.losses", metric.WithUnit("{lock}"), metric.WithDescription("Lost locks"))
	if err := errors.Join(errs[:]...); err != nil {
		otel.Handle(err)
	}
	return holdfast.WithObserver(t.observe)
}

type telemetry struct {
	tracer           trace.Tracer
	wait, hold       metric.Float64Histogram
	acquires, losses metric.Int64Counter
}

type observation struct {
	*telemetry
	kind    string
	ctx     context.Context
	work    trace.Span // may be nil
	acquire trace.Span
	// The reason of the first loss. It is nil while no lock is lost.
	loss atomic.Pointer[string]
}

func (t *telemetry) observe(ctx context.Context, subject holdfast.Subject) holdfast.Observation {
	attributes := []attribute.KeyValue{attribute.String("holdfast.kind", subject.Kind), attribute.String("holdfast.lock", subject.Names[0])}
	switch subject.Kind {
	case "group":
		attributes = append(attributes, attribute.Int("holdfast.lock_count", len(subject.Names)))
	case "firing":
		attributes = append(attributes, attribute.String("holdfast.firing", subject.Firing))
	}
	o, described := &observation{telemetry: t, kind: subject.Kind, ctx: ctx}, trace.WithAttributes(attributes...)
	if name := workSpans[subject.Kind]; name != "" {
		o.ctx, o.work = t.tracer.Start(ctx, name, described)
	}
	_, o.acquire = t.tracer.Start(o.ctx, "holdfast.acquire", described, trace.WithSpanKind(trace.SpanKindClient))
	return o
}

func (o *observation) Context() context.Context { return o.ctx }

func (o *observation) Traceparent() string {
	headers := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(trace.ContextWithSpan(o.ctx, o.acquire), headers)
	return headers["traceparent"]
}

func (o *observation) Rejected(err *holdfast.Error) {
	if err.Holder != nil && err.Holder.Owner != "" {
		o.acquire.SetAttributes(attribute.String("holdfast.holder", err.Holder.Owner))
	}
	if err.Code == "lock_lost" {
		o.acquire.SetAttributes(lossReason.String(err.Reason))
	}
}

func (o *observation) Acquired(outcome string, waited time.Duration, fencingToken uint64) {
	if fencingToken > 0 {
		o.acquire.SetAttributes(attribute.Int64("holdfast.fencing_token", int64(fencingToken)))
	}
	labels := o.labels(outcome)
	o.wait.Record(o.ctx, waited.Seconds(), labels)
	o.acquires.Add(o.ctx, 1, labels)
	end(o.acquire, outcome)
}

func (o *observation) LockEnded(outcome string, held time.Duration) {
	labels := o.labels(outcome)
	o.hold.Record(o.ctx, held.Seconds(), labels)
	if outcome != "released" && outcome != "detached" {
		o.loss.CompareAndSwap(nil, &outcome)
		o.losses.Add(o.ctx, 1, labels)
	}
}

func (o *observation) Done(outcome string) {
	if o.work == nil {
		return
	}
	if reason := o.loss.Load(); reason != nil && outcome == "lock_lost" {
		o.work.SetAttributes(lossReason.String(*reason))
	}
	end(o.work, outcome)
}

func (o *observation) labels(outcome string) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("holdfast.kind", o.kind), attribute.String("holdfast.outcome", outcome))
}

// end records no message, because the program's errors can contain lock tokens and keys.
func end(span trace.Span, outcome string) {
	span.SetAttributes(attribute.String("holdfast.outcome", outcome))
	if !slices.Contains(expected, outcome) {
		span.SetAttributes(attribute.String("error.type", outcome))
		span.SetStatus(codes.Error, "")
	}
	span.End()
}
