// Plays the steps of test/conformance/telemetry/player.ts with the Go client.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"holdfast.example/holdfast"
	"holdfast.example/holdfast/otelholdfast"
)

type step struct {
	Op, Name, Key, Fault             string
	Names                            []string
	Ms, TTLMs, WaitMs, CancelAfterMs time.Duration
	MaxHoldMs                        *time.Duration
	Limit                            int
	Throws                           bool
	Inside                           []step
}

type object = map[string]any

// locks is a client or a session.
type locks interface {
	Acquire(context.Context, string, ...holdfast.AcquireOption) (*holdfast.Lock, error)
}

// held is a lock or a group.
type held interface {
	Context() context.Context
	Err() error
	Release(context.Context) error
}

var (
	client              *holdfast.Client
	results, lockTokens []string
	fault               atomic.Pointer[step]
)

func panicAt(moment string) {
	if now := fault.Load(); now != nil && now.Fault == moment+" throws" {
		panic("broken")
	}
}

func stall(part string) {
	if now := fault.Load(); now != nil && now.Fault == part+" stalls once" && fault.CompareAndSwap(now, nil) {
		time.Sleep(now.Ms * time.Millisecond)
	}
}

type processor struct{ sdktrace.SpanProcessor }

func (processor) OnStart(context.Context, sdktrace.ReadWriteSpan) { panicAt("start") }

func (p processor) OnEnd(span sdktrace.ReadOnlySpan) {
	panicAt("end")
	stall("exporter")
	p.SpanProcessor.OnEnd(span)
}

// filterAttribute is called by the SDK for each measurement.
func filterAttribute(attribute.KeyValue) bool {
	panicAt("end")
	stall("meter")
	return true
}

func (s step) options() []holdfast.AcquireOption {
	var options []holdfast.AcquireOption
	if s.TTLMs > 0 {
		options = append(options, holdfast.TTL(s.TTLMs*time.Millisecond))
	}
	if s.WaitMs > 0 {
		options = append(options, holdfast.Wait(s.WaitMs*time.Millisecond))
	}
	if s.MaxHoldMs != nil {
		options = append(options, holdfast.MaxHold(*s.MaxHoldMs*time.Millisecond))
	}
	if s.Limit > 0 {
		options = append(options, holdfast.Semaphore(s.Limit))
	}
	return options
}

func (s step) acquire(ctx context.Context, from locks) (held, error) {
	switch s.Op {
	case "group":
		return client.AcquireAll(ctx, s.Names, s.options()...)
	case "elect":
		return client.Elect(ctx, s.Name, s.options()...)
	}
	lock, err := from.Acquire(ctx, s.Name, s.options()...)
	if err != nil {
		return nil, err
	}
	lockTokens = append(lockTokens, lock.LockToken())
	if s.Op == "handOver" {
		return client.Import(ctx, must(lock.Export()))
	}
	return lock, nil
}

func (s step) call(ctx context.Context, from locks) error {
	if s.CancelAfterMs > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.CancelAfterMs*time.Millisecond)
		defer cancel()
	}
	if s.Op == "once" {
		_, err := client.Once(ctx, s.Name, s.Key, func(ctx context.Context, lock *holdfast.Lock) error {
			lockTokens = append(lockTokens, lock.LockToken())
			return play(ctx, s.Inside, from, lock)
		}, s.options()...)
		return err
	}
	lock, err := s.acquire(ctx, from)
	if err != nil || s.Op == "forget" {
		return err
	}
	return errors.Join(play(lock.Context(), s.Inside, from, lock), lock.Release(ctx))
}

func resultOf(err error) string {
	if own, isOwn := errors.AsType[*holdfast.Error](err); isOwn {
		return own.Code
	} else if errors.Is(err, context.DeadlineExceeded) {
		return "cancelled"
	} else if err != nil {
		return "failed"
	}
	return "ok"
}

func play(ctx context.Context, steps []step, from locks, lock held) error {
	for _, s := range steps {
		switch s.Op {
		case "session":
			session := must(client.Session(ctx))
			if err := errors.Join(play(ctx, s.Inside, session, nil), session.End(ctx)); err != nil {
				return err
			}
		case "span":
			_, span := otel.Tracer("player").Start(ctx, "query")
			span.End()
		case "sleep":
			time.Sleep(s.Ms * time.Millisecond)
		case "fault":
			fault.Store(&s)
		case "force":
			must(client.ForceRelease(context.WithoutCancel(ctx), s.Name, "test"))
		case "fail":
			return fmt.Errorf("%s %s", lockTokens, os.Args[2])
		case "assertHeld":
			if err := lock.Err(); err != nil {
				return err
			}
		case "awaitLoss":
			<-lock.Context().Done()
		default:
			err := s.call(ctx, from)
			if s.Throws && err != nil {
				return err
			}
			results = append(results, resultOf(err))
		}
	}
	return nil
}

func objectOf(attributes []attribute.KeyValue) object {
	values := object{}
	for _, one := range attributes {
		values[string(one.Key)] = one.Value.AsInterface()
	}
	return values
}

func describeSpans(spans []sdktrace.ReadOnlySpan) []object {
	all := []object{}
	for _, span := range spans {
		ids := span.SpanContext()
		all = append(all, object{
			"scope": span.InstrumentationScope().Name, "name": span.Name(), "kind": span.SpanKind().String(),
			"traceId": ids.TraceID(), "spanId": ids.SpanID(), "parentId": span.Parent().SpanID(),
			"isError": span.Status().Code == codes.Error, "attributes": objectOf(span.Attributes()),
			"details": string(must(json.Marshal([]any{span.Status(), span.Events()}))),
		})
	}
	return all
}

func describePoints(reader sdkmetric.Reader) []object {
	var data metricdata.ResourceMetrics
	must(0, reader.Collect(context.Background(), &data))
	all := []object{}
	for _, scope := range data.ScopeMetrics {
		for _, m := range scope.Metrics {
			add := func(labels attribute.Set, point object) {
				point["scope"], point["name"], point["unit"] = scope.Scope.Name, m.Name, m.Unit
				point["description"], point["attributes"] = m.Description, objectOf(labels.ToSlice())
				all = append(all, point)
			}
			switch values := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, point := range values.DataPoints {
					add(point.Attributes, object{"count": point.Value})
				}
			case metricdata.Histogram[float64]:
				for _, point := range values.DataPoints {
					add(point.Attributes, object{"count": point.Count, "sum": point.Sum, "buckets": point.Bounds})
				}
			}
		}
	}
	return all
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	client = must(holdfast.New(os.Args[1], holdfast.WithAPIKey(os.Args[2]), holdfast.WithTimeout(2*time.Minute), otelholdfast.WithTelemetry()))
	// The client exists before the program sets up OpenTelemetry.
	recorder, reader := tracetest.NewSpanRecorder(), sdkmetric.NewManualReader()
	view := sdkmetric.NewView(sdkmetric.Instrument{Name: "*"}, sdkmetric.Stream{AttributeFilter: filterAttribute})
	otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(processor{recorder})))
	otel.SetMeterProvider(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader), sdkmetric.WithView(view)))
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var steps []step
		must(0, input.Decode(&steps))
		if results = []string{}; len(steps) > 0 {
			ctx, span := otel.Tracer("player").Start(context.Background(), "case")
			must(0, play(ctx, steps, client, nil))
			fault.Store(nil)
			span.End()
		}
		report := object{"results": results, "lockTokens": lockTokens, "spans": describeSpans(recorder.Ended()), "points": describePoints(reader)}
		must(0, json.NewEncoder(os.Stdout).Encode(report))
	}
}
