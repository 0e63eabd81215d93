package holdfast

// The acquire of a job's lock names the firing, and its release carries the outcome.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
)

// Keep sets how long [Client.Once] remembers a success: 1 s to 24 h. By default that is 24 h, and for as
// long as the firing is among the job's last 100. Other calls reject it; use [Lock.Keep] there.
func Keep(keep time.Duration) AcquireOption {
	return func(p *params) error {
		p.KeepMs = keep.Milliseconds()
		return checkRange("Keep", keep, ttlMin, ttlMax)
	}
}

// Once runs work for the firing of a job that key names, such as its scheduled time, unless a caller in any
// process has done so successfully. It reports whether it has called work.
//
// The first caller runs work under the job's lock. The others wait, by default without a limit, and return
// false as soon as it has succeeded. If it fails, or its process dies, the next caller runs it. Firings of
// one name don't overlap.
//
// The context of work ends with ctx, and when the lock is lost. The work has then failed, even if it returns
// nil. After ctx has ended, [Lock.Err] says so too, but the lock stays held until work returns. To limit only
// the wait, use [Wait]. [Client.Close] lets work finish, with its other locks and calls.
//
// If the success can't be recorded, the error has the code "not_recorded". Such a firing can run again, like
// one whose process dies right after its work.
func (c *Client) Once(ctx context.Context, name, key string, work func(context.Context, *Lock) error, options ...AcquireOption) (ran bool, err error) {
	p, err := c.conn.defaults.forFiring(key, options)
	if err != nil {
		return false, err
	}
	lock, err := c.acquireOne(ctx, name, p)
	if e := (*Error)(nil); errors.As(err, &e) && e.Code == "already_succeeded" {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	hasSucceeded := false
	defer func() { lock.reportFiring(hasSucceeded, err) }()
	// If this release fails, it goes on in the background. After recordSuccess it does nothing.
	defer lock.Release(ctx)
	// The lock stays held after ctx has ended, so that the next caller does not start while this one stops.
	lock.callersContext.Store(&ctx)
	defer context.AfterFunc(ctx, func() { lock.cancel(context.Cause(ctx)) })()
	defer func() {
		if lock.cancellation() == nil {
			lock.callersContext.Store(nil)
		}
	}()
	if err := work(lock.Context(), lock); err != nil {
		return true, lock.errorOfWork(err)
	}
	// If the lock is lost as well, recordSuccess reports that.
	if err := lock.cancellation(); err != nil && lock.err() == nil {
		return true, err
	}
	lock.callersContext.Store(nil)
	hasSucceeded = true
	return true, c.await(context.Background(), lock.recordSuccess, func() {})
}

// cancellation returns the error of the context that has cancelled the firing, or nil. That context is the
// caller's code, so the mutex must not be held.
func (l *Lock) cancellation() error {
	ctx := l.callersContext.Load()
	if ctx == nil || (*ctx).Err() == nil {
		return nil
	}
	// The work may check before the context's callback has run.
	l.cancel(context.Cause(*ctx))
	return (*ctx).Err()
}

// errorOfWork adds the loss of the lock, which may be why the work has failed.
func (l *Lock) errorOfWork(err error) error {
	if e := (*Error)(nil); errors.As(err, &e) && e.WorkReturned {
		// It was a nested call's work that returned nil, not this one.
		return &Error{Code: e.Code, Reason: e.Reason, Message: "the work has failed: " + err.Error(), cause: err}
	}
	if lost := l.err(); lost != nil && !errors.Is(err, ErrLockLost) {
		return errors.Join(err, lost)
	}
	return err
}

func (p params) forFiring(key string, options []AcquireOption) (params, error) {
	p, err := p.with(append([]AcquireOption{Wait(Forever)}, options...))
	switch p.Firing = key; {
	case err != nil:
		return p, err
	case p.Mode != "" || p.Limit > 0 || p.Permits > 0:
		return p, badRequest("Once needs an exclusive lock, not Shared or a Semaphore")
	case key == "" || strings.ContainsFunc(key, unicode.IsControl):
		return p, badRequest("the key of a firing must not be empty or have control characters")
	}
	return p, checkString("the key of a firing", key, nameBytesMax)
}

// recordSuccess releases the lock, also on a client that is closed. It tries for as long as the lock would
// outlast an outage. It needs the mutex.
func (l *Lock) recordSuccess(finish func(*Error)) {
	conn, now := l.client.conn, time.Now()
	if l.check(now) == 0 {
		lost := lostError(l.name, l.ended, l.failure)
		lost.WorkReturned = true
		lost.Message += "; its work has returned, so its effects may stand"
		finish(lost)
		return
	}
	l.end("released")
	l.isReleaseSent = true
	l.client.finishing++
	k := &call{request: l.releaseRequest(), giveUpAt: now.Add(max(conn.timeout, l.ttl)), isFinal: true}
	k.Outcome = "succeeded"
	k.done = func(m *message, err *Error) {
		if l.client.finishing--; err == nil && m.Code != "" {
			err = errorOf(m)
		}
		if err == nil {
			finish(nil)
			return
		}
		if err.Retryable {
			conn.abandon(k.request, releaseRetry)
		}
		const format = "the work of %q has succeeded, but may run again, because that was not recorded: %s"
		finish(&Error{Code: "not_recorded", Message: fmt.Sprintf(format, l.name, err.Message), cause: err})
	}
	conn.submit(k, 0)
}
