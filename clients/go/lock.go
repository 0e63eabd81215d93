package holdfast

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// Lock is a held lock. It renews itself until it is released, detached or lost, and a lost lock stays
// lost. It is safe for concurrent use.
type Lock struct {
	client       *Client
	name         string
	token        string
	fencingToken uint64
	ttl          time.Duration
	ctx          context.Context
	cancel       context.CancelCauseFunc

	// These are guarded by the connection's mutex.
	deadline      time.Time
	renewAt       time.Time
	renewal       *call  // the open one
	failure       *Error // of the last renewal
	ended         string // the reason; empty while the lock is held
	isReleaseSent bool
}

// Handle is a detached lock. As JSON it is the same in every client. It has the secret lock token.
type Handle struct {
	Name         string `json:"name"`
	LockToken    string `json:"lockToken"`
	FencingToken uint64 `json:"fencingToken"`
	TTLMs        int64  `json:"ttlMs"`
}

// Name returns the name of the lock.
func (l *Lock) Name() string { return l.name }

// FencingToken returns a number that rises with each grant. Pass it to the resource, which must reject
// lower ones than it has seen.
func (l *Lock) FencingToken() uint64 { return l.fencingToken }

// LockToken returns the secret that renews and releases this claim.
func (l *Lock) LockToken() string { return l.token }

// Format keeps the lock token out of logs, whatever the verb.
func (l *Lock) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "lock %q with fencing token %d", l.name, l.fencingToken)
}

// Context returns a context for the work that the lock protects. It is cancelled with the cause
// [ErrLockLost] when the lock can't be trusted any more, and without a cause when the lock is released
// or detached. It has the values of the context that acquired the lock, but not its deadline.
func (l *Lock) Context() context.Context {
	return checkedContext{l.ctx, l.Remaining}
}

// Remaining returns for how long the lock can be trusted without another renewal, or 0.
func (l *Lock) Remaining() time.Duration {
	l.client.conn.mu.Lock()
	defer l.client.conn.mu.Unlock()
	return l.check(time.Now())
}

// Err returns nil if the lock can be trusted now. Otherwise the error is [ErrLockLost], with the reason.
func (l *Lock) Err() error {
	l.client.conn.mu.Lock()
	defer l.client.conn.mu.Unlock()
	if l.check(time.Now()) > 0 {
		return nil
	}
	return lostError(l.name, l.ended, l.failure)
}

// Release releases the lock. If the lock was lost before, the error is [ErrLockLost]. A second call
// does nothing.
//
// It also works with a context that has ended: it then waits for half a second at most. A release that
// gets no response goes on in the background.
func (l *Lock) Release(ctx context.Context) error {
	return awaitRelease(ctx, l.beginRelease())
}

// Detach stops the renewals and leaves the lock held. Another client must call [Client.Adopt] before
// the TTL ends.
func (l *Lock) Detach() (Handle, error) {
	l.client.conn.mu.Lock()
	defer l.client.conn.mu.Unlock()
	if l.check(time.Now()) == 0 {
		return Handle{}, lostError(l.name, l.ended, l.failure)
	}
	l.end("detached")
	return Handle{l.name, l.token, l.fencingToken, l.ttl.Milliseconds()}, nil
}

// checkedContext reads the clock, because after a pause of the process the caller may run before the
// client's timer.
type checkedContext struct {
	context.Context
	remaining func() time.Duration
}

func (c checkedContext) Done() <-chan struct{} {
	c.check()
	return c.Context.Done()
}

func (c checkedContext) Err() error {
	c.check()
	return c.Context.Err()
}

func (c checkedContext) check() {
	// Client.await reads a context that has ended with the mutex held, which remaining would lock again.
	if c.Context.Err() == nil {
		c.remaining()
	}
}

// beginRelease returns where the result will be.
func (l *Lock) beginRelease() <-chan *Error {
	conn := l.client.conn
	result := make(chan *Error, 1)
	conn.mu.Lock()
	defer conn.mu.Unlock()
	now := time.Now()
	if l.check(now) == 0 {
		l.discard()
		if l.isLost() {
			result <- lostError(l.name, l.ended, l.failure)
		}
		close(result)
		return result
	}
	l.end("released")
	l.isReleaseSent = true
	k := &call{request: request{Op: "release", Name: l.name, LockToken: l.token}, giveUpAt: now.Add(conn.timeout)}
	k.done = func(m *message, err *Error) {
		if err == nil && m.Code != "" && m.Code != "not_held" {
			err = errorOf(m)
		}
		if err != nil && err.Retryable {
			conn.abandon(l.name, l.token, l.ttl)
		}
		// Otherwise an earlier copy, or the TTL, may have ended the claim after the work was done.
		if err == nil && m.Code == "not_held" && k.sends == 1 && timeLeft(l.deadline, time.Now()) > 0 {
			l.ended = m.Code
			err = lostError(l.name, l.ended, nil)
		}
		result <- err
	}
	conn.submit(k, 0)
	return result
}

// awaitRelease returns the first error of the results.
func awaitRelease(ctx context.Context, results ...<-chan *Error) error {
	var first *Error
	ended := ctx.Done()
	var late <-chan time.Time
	for len(results) > 0 {
		select {
		case err := <-results[0]:
			if results = results[1:]; first == nil {
				first = err
			}
		case <-ended:
			// A deferred release often gets a context that has ended, and the process may exit next.
			ended, late = nil, time.After(finishTime)
		case <-late:
			return ctx.Err()
		}
	}
	return first.orNil()
}

// ---- the rest needs the connection's mutex

// deadlineOf returns until when a claim can be trusted. The service starts the TTL between the request
// and its response. The client counts from the request, so it never stops later.
func deadlineOf(sentAt time.Time, m *message) time.Time {
	promised := millis(m.WaitedMs + m.ExpiresInMs)
	return sentAt.Add(promised - promised/marginDivisor - margin)
}

// timeLeft also reads the wall clock, because the monotonic one may stop while the machine sleeps.
func timeLeft(deadline, now time.Time) time.Duration {
	return min(deadline.Sub(now), deadline.Round(0).Sub(now))
}

func (c *Client) keep(ctx context.Context, k *call, m *message) *Lock {
	// Only the newer of two locks with one token is renewed, so the older one must not be trusted.
	if earlier := c.held[k.LockToken]; earlier != nil {
		earlier.end("not_held")
	}
	l := &Lock{client: c, name: k.Name, token: k.LockToken, fencingToken: m.FencingToken, ttl: millis(m.TTLMs)}
	l.ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	l.prolong(k, m)
	c.held[l.token] = l
	return l
}

func (l *Lock) prolong(k *call, m *message) {
	l.deadline = deadlineOf(k.sentAt, m)
	interval := float64(millis(m.ExpiresInMs)) / 3 * (1 - renewalJitter*rand.Float64())
	l.renewAt = k.sentAt.Add(millis(m.WaitedMs) + time.Duration(interval))
}

// check ends the lock if its deadline has passed, and returns the time left.
func (l *Lock) check(now time.Time) time.Duration {
	if left := timeLeft(l.deadline, now); l.ended == "" && left > 0 {
		return left
	}
	l.end("expired")
	return 0
}

func (l *Lock) isLost() bool {
	return l.ended != "" && l.ended != "released" && l.ended != "detached"
}

func (l *Lock) end(reason string) {
	if l.ended != "" {
		return
	}
	l.ended = reason
	delete(l.client.held, l.token)
	if l.renewal != nil {
		l.client.conn.forget(l.renewal)
		if l.failure == nil {
			l.failure = l.client.conn.timeoutOf(l.renewal)
		}
	}
	if reason != "expired" {
		l.failure = nil
	}
	if l.isLost() {
		l.cancel(ErrLockLost)
	} else {
		l.cancel(nil)
	}
}

// discard releases in the background. The service may keep a claim for longer than it was trusted.
func (l *Lock) discard() {
	if !l.isReleaseSent && l.ended != "detached" {
		l.isReleaseSent = true
		l.client.conn.abandon(l.name, l.token, l.ttl)
	}
}

// tick returns the time left.
func (l *Lock) tick(now time.Time) time.Duration {
	left := l.check(now)
	if left > 0 && l.renewal == nil && !now.Before(l.renewAt) {
		r := request{Op: "renew", Name: l.name, LockToken: l.token}
		l.renewal = &call{request: r, giveUpAt: l.deadline, done: l.renewed}
		l.client.conn.submit(l.renewal, 0)
	}
	return left
}

func (l *Lock) renewed(m *message, err *Error) {
	now := time.Now()
	// A response after the deadline does not revive the lock.
	left := l.check(now)
	k := l.renewal
	l.renewal = nil
	switch {
	case left == 0:
	case err == nil && m.Code == "":
		l.failure = nil
		l.prolong(k, m)
	case err == nil && m.Code == "not_held":
		l.end(m.Code)
	default:
		// The claim may still hold, so it is tried again until the deadline.
		if l.failure = err; err == nil {
			l.failure = errorOf(m)
		}
		l.renewAt = now.Add(max(retryMin, left/3))
	}
}
