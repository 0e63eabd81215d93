package holdfast

import (
	"context"
	"testing"
	"time"
)

func TestOnlyAGivenKeepIsSent(t *testing.T) {
	t.Parallel()
	s := newService(t)
	client, work := s.client(), func(context.Context, *Lock) error { return nil }
	client.Once(background, "job", "monday", work)
	equal(t, s.next("acquire").KeepMs, 0)
	client.Once(background, "job", "tuesday", work, Keep(time.Minute))
	equal(t, s.next("acquire").KeepMs, 60_000)
	equal(t, len(s.requests["release"]), 2)
}

func TestWorkHasFailedOnlyIfItMayHaveSeenClose(t *testing.T) {
	t.Parallel()
	type step = func(context.Context, *Lock)
	nothing := func(context.Context, *Lock) {}
	readErr := func(ctx context.Context, _ *Lock) { _ = ctx.Err() }
	for name, c := range map[string]struct {
		before, after step
		outcome       string
	}{
		"no check":       {nothing, nothing, "succeeded"},
		"an earlier Err": {readErr, nothing, "succeeded"},
		"Err":            {nothing, readErr, "failed"},
		"Cause":          {nothing, func(ctx context.Context, _ *Lock) { _ = context.Cause(ctx) }, "failed"},
		"a listener":     {func(ctx context.Context, _ *Lock) { context.AfterFunc(ctx, func() {}) }, nothing, "failed"},
		"the lock's Err": {nothing, func(_ context.Context, l *Lock) { _ = l.Err() }, "failed"},
		"Remaining":      {nothing, func(_ context.Context, l *Lock) { l.Remaining() }, "failed"},
		"Renew":          {nothing, func(_ context.Context, l *Lock) { _ = l.Renew(background) }, "failed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newService(t)
			client := s.client()
			_, err := client.Once(background, "job", "monday", func(ctx context.Context, lock *Lock) error {
				c.before(ctx, lock)
				client.Shutdown(Grace(0))
				c.after(ctx, lock)
				return nil
			})
			equal(t, err == nil, c.outcome == "succeeded")
			equal(t, s.next("release").Outcome, c.outcome)
		})
	}
}

func TestWorkThatReturnsAfterItsCallerWasCancelledHasFailed(t *testing.T) {
	t.Parallel()
	s := newService(t)
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	_, err := s.client().Once(ctx, "job", "monday", func(context.Context, *Lock) error { cancel(); return nil })
	is(t, err, context.Canceled)
	equal(t, s.next("release").Outcome, "failed")
}

func TestWorkThatPanicsHasFailed(t *testing.T) {
	t.Parallel()
	s := newService(t)
	defer func() {
		equal(t, recover(), "broken")
		equal(t, s.next("release").Outcome, "failed")
	}()
	s.client().Once(background, "job", "monday", func(context.Context, *Lock) error { panic("broken") })
}
