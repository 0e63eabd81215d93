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
// The context of work ends with ctx, when the lock is lost, and at [Client.Close]. Work that returns nil
// after that has failed, because it may have stopped early. Only after Close does its result count, if it
// has neither asked for the context's Done channel nor seen the end in another way.
//
// If the success can't be recorded, the error has the code "not_recorded". Such a firing can run again, like
// one whose process dies right after its work.
func (c *Client) Once(ctx context.Context, name, key string, work func(context.Context, *Lock) error, options ...AcquireOption) (ran bool, err error) {
	p, err := c.conn.defaults.forFiring(key, options)
	if err != nil {
		return false, err
	}
	lock, err := c.claim(ctx, c.newAcquire(name, p))
	if e := (*Error)(nil); errors.As(err, &e) && e.Code == "already_succeeded" {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	// If this release fails, it goes on in the background. After recordSuccess it does nothing.
	defer lock.Release(ctx)
	// The lock stays held after ctx has ended, so that the next caller does not start while this one stops.
	defer context.AfterFunc(ctx, func() { lock.cancel(context.Cause(ctx)) })()
	if err := work(lock.Context(), lock); err != nil {
		if lost := lock.err(); lost != nil && !errors.Is(err, ErrLockLost) {
			return true, errors.Join(err, lost)
		}
		return true, err
	}
	// The work may have read ctx itself.
	if err := ctx.Err(); err != nil {
		return true, err
	}
	return true, c.await(context.Background(), lock.recordSuccess, func() {})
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
	if l.timeToKeep(now) == 0 || (l.ended != "" && l.mayHaveNoticed.Load()) {
		finish(lostError(l.name, l.ended, l.failure))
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

// firingContext records whether the work may have seen that it was cancelled.
type firingContext struct {
	checkedContext
	lock *Lock
}

// Done counts even before the cancellation, because nobody can tell whether the channel is read.
func (c firingContext) Done() <-chan struct{} {
	c.lock.mayHaveNoticed.Store(true)
	return c.checkedContext.Done()
}

func (c firingContext) Err() error {
	err := c.checkedContext.Err()
	if err != nil {
		c.lock.mayHaveNoticed.Store(true)
	}
	return err
}

// Value counts after the cancellation, because [context.Cause] may call nothing else.
func (c firingContext) Value(key any) any {
	if c.lock.ctx.Err() != nil {
		c.lock.mayHaveNoticed.Store(true)
	}
	return c.checkedContext.Value(key)
}
