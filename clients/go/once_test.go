package holdfast

import (
	"context"
	"errors"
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

func TestCloseLetsWorkFinish(t *testing.T) {
	t.Parallel()
	s := newService(t)
	client := s.client()
	_, err := client.Once(background, "job", "monday", func(ctx context.Context, lock *Lock) error {
		defer context.AfterFunc(ctx, func() {})()
		client.Shutdown(Grace(0))
		return errors.Join(ctx.Err(), lock.Err(), lock.Renew(ctx))
	})
	is(t, err, nil)
	equal(t, s.next("release").Outcome, "succeeded")
}

func TestALossSaysWhoseWorkHasReturned(t *testing.T) {
	t.Parallel()
	client := newService(t).client()
	var inner, outer *Error
	_, err := client.Once(background, "outer", "monday", func(context.Context, *Lock) error {
		_, err := client.Once(background, "inner", "monday", func(context.Context, *Lock) error {
			return client.Shutdown(LeaveLocks())
		})
		equal(t, errors.As(err, &inner) && inner.WorkReturned, true)
		return err
	})
	is(t, err, ErrLockLost)
	equal(t, errors.As(err, &outer) && !outer.WorkReturned, true)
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

func TestAClientFinishesClosingAfterItsLastFiring(t *testing.T) {
	t.Parallel()
	client := newService(t).client()
	var inner *Lock
	_, err := client.Once(background, "job", "monday", func(ctx context.Context, _ *Lock) (err error) {
		client.Shutdown(Grace(0))
		_, nested := client.Once(ctx, "nested", "monday", nil)
		is(t, nested, ErrClosed)
		if inner, err = client.Acquire(ctx, "inner"); err != nil {
			return err
		}
		return inner.Err()
	})
	is(t, err, nil)
	<-inner.Context().Done()
	is(t, inner.Release(background), ErrLockLost)
}

func TestACancellationReachesEveryCheckAtOnce(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	_, err := newService(t).client().Once(ctx, "job", "monday", func(ctx context.Context, lock *Lock) error {
		cancel()
		is(t, ctx.Err(), context.Canceled)
		equal(t, lock.Remaining(), 0)
		is(t, lock.Renew(background), nil)
		return lock.Err()
	})
	is(t, err, context.Canceled)
	is(t, err, ErrLockLost)
}
