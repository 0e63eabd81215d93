package holdfast

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// Lock is a held lock. It renews itself until it is released, detached or lost, and a lost lock stays
// lost. It is safe for concurrent use.
type Lock struct {
	client       *Client
	name         string
	token        string
	fencingToken uint64
	ctx          context.Context
	cancel       context.CancelCauseFunc
	session      *Lock // nil if the lock renews itself
	grantedAt    time.Time
	renewUntil   time.Time // the end of MaxHold; zero: none
	hold         *hold     // nil without an observer
	hasLockDelay bool
	isFiring     bool
	isLeadership bool
	wasSentOnce  bool        // no copy of the acquire can still arrive
	isInBlock    atomic.Bool // Campaign runs the work, so Close renews the lock until that ends
	// The context of the call of Once. It is nil for other locks, and once the call has ended uncancelled.
	callersContext atomic.Pointer[context.Context]

	// These are guarded by the connection's mutex.
	ttl            time.Duration
	pendingTTL     time.Duration // that a late renewal may still set, or Forever
	deadline       time.Time     // unless followsSession
	expiry         entry
	nextRenewal    entry
	renewal        *call     // the open automatic one
	renewedAt      time.Time // when the latest renewal that succeeded was sent
	changes        []*change // the first is open
	failure        *Error    // of the last renewal
	ended          string    // the reason; empty while the lock is held
	isStopped      bool      // it is no longer renewed. After Close, that can come later than ended
	isReleaseSent  bool
	members        *members     // nil unless this is a session
	followsSession bool         // it has its session's deadline
	isSuspect      bool         // it waits to be verified
	inGroup        *groupMember // nil unless it belongs to a group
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
// In [Client.Once] it is also 0 after a cancellation.
func (l *Lock) Remaining() time.Duration {
	l.client.conn.mu.Lock()
	left := l.check(time.Now())
	l.client.conn.mu.Unlock()
	if l.cancellation() != nil {
		return 0
	}
	return left
}

// Err returns nil if the lock can be trusted now. Otherwise the error is [ErrLockLost], with the reason.
// After [Client.Once] was cancelled, the reason is "cancelled", and it wraps the error of that context.
func (l *Lock) Err() error {
	l.client.conn.mu.Lock()
	l.check(time.Now())
	isLost := l.isLost()
	l.client.conn.mu.Unlock()
	if cause := l.cancellation(); cause != nil && !isLost {
		err := lostError(l.name, "cancelled", nil)
		err.cause = cause
		return err
	}
	return l.err()
}

func (l *Lock) err() error {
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
// gets no response goes on in the background. It usually returns before the release is on disk, so call
// [Client.Close] before the process exits.
func (l *Lock) Release(ctx context.Context) error {
	defer l.reportEnd()
	return awaitRelease(ctx, l.beginRelease(0))
}

// Keep is like [Lock.Release], but leaves the lock held for 1 s to 24 h from now, so that nobody repeats
// the work. The process may exit meanwhile, and a deferred Release does nothing. With 0 it releases.
//
// It also works after [Client.Close] until the lock expires, although the lock has signalled its loss.
// If no response comes, the lock may end with its old TTL. A lock in a session can't be kept.
func (l *Lock) Keep(ctx context.Context, keep time.Duration) error {
	if err := l.checkKeep(keep); err != nil {
		return err
	}
	defer l.reportEnd()
	return awaitRelease(ctx, l.beginRelease(keep))
}

func (l *Lock) checkKeep(keep time.Duration) error {
	if keep == 0 {
		return nil
	}
	if l.session != nil {
		return sessionBound("kept")
	}
	return checkRange("the time of Keep", keep, ttlMin, ttlMax)
}

// Downgrade turns an exclusive lock into a shared one without releasing it. Readers may get the lock as
// soon as it is called, even if it fails, so finish writing first.
func (l *Lock) Downgrade(ctx context.Context) error {
	if err := l.err(); err != nil {
		return err
	}
	m, err := l.client.query(ctx, request{Op: "downgrade", Name: l.name, LockToken: l.token})
	if m != nil && m.isGone() {
		l.client.conn.mu.Lock()
		l.end(m.Code)
		l.client.conn.mu.Unlock()
	}
	if lost := l.err(); lost != nil {
		return lost
	}
	return err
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
	if c.Context.Err() == nil {
		c.remaining()
	}
}

// beginRelease returns where the result will be. Unless keep is 0, it sends a last renewal instead.
func (l *Lock) beginRelease(keep time.Duration) <-chan *Error {
	conn := l.client.conn
	result := make(chan *Error, 1)
	conn.mu.Lock()
	defer conn.mu.Unlock()
	now := time.Now()
	if l.timeToKeep(now) == 0 {
		l.discard()
		if l.isLost() {
			result <- lostError(l.name, l.ended, l.failure)
		}
		close(result)
		return result
	}
	l.end("released")
	l.isReleaseSent = true
	k := &call{request: l.releaseRequest(), giveUpAt: now.Add(conn.timeout), isFinal: true}
	k.SentOnce = l.wasSentOnce
	if keep > 0 {
		k.request = l.renewRequest()
		k.TTLMs = keep.Milliseconds()
		l.client.finishing++
	}
	k.done = func(m *message, err *Error) {
		if err == nil && m.Code != "" && !m.isGone() {
			err = errorOf(m)
		}
		if err != nil && err.Retryable && keep == 0 {
			l.abandon()
		}
		// Otherwise an earlier copy, or the TTL, may have ended the claim after the work was done.
		if err == nil && m.isGone() && (keep > 0 || (k.sends == 1 && l.timeLeft(time.Now()) > 0)) {
			l.ended = m.Code
			err = lostError(l.name, l.ended, nil)
		}
		if keep > 0 {
			l.client.finishing--
		}
		if keep > 0 && err == nil {
			// A keep proves that the lock held while the client was closing.
			l.ended = "released"
		} else if keep == 0 && l.ended == "closed" {
			err = lostError(l.name, l.ended, nil)
		}
		result <- err
	}
	if k.Op == "release" && !l.isFiring {
		conn.markEarly(k, l)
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
