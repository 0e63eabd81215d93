package holdfast

import (
	"context"
	"reflect"
	"time"
)

// change is a renewal that the holder has asked for. Changes take turns, but the automatic renewals don't
// wait for them, because they may fail or take long. The TTL of the open change limits all deadlines, and
// its success drops an open automatic renewal. So no response shows a TTL that no longer applies.
type change struct {
	call
	finish func(*Error)
}

// Renew renews the lock now, also after [MaxHold]. The options [TTL] and [Metadata] replace those of the
// lock; no others are allowed. They may take effect even if the call fails. A lock in a session can't
// be renewed alone.
//
// The call fails with the code "ttl_pending" if a late copy of an earlier Renew could shorten the TTL,
// and MaxHold ends too soon to make up for that.
func (l *Lock) Renew(ctx context.Context, options ...AcquireOption) error {
	p, err := params{}.with(options)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(p, params{TTLMs: p.TTLMs, Metadata: p.Metadata}) {
		return badRequest("Renew takes only the options TTL and Metadata")
	}
	if l.session != nil {
		return sessionBound("renewed alone")
	}
	c := &change{request: l.renewRequest(), giveUpAt: time.Now().Add(l.client.conn.timeout)}
	c.TTLMs, c.Metadata, c.isFinal = p.TTLMs, p.Metadata, l.isFiring
	return l.client.await(ctx, func(finish func(*Error)) {
		c.finish = finish
		if l.check(time.Now()) == 0 {
			finish(lostError(l.name, l.ended, l.failure))
		} else if l.changes = append(l.changes, c); len(l.changes) == 1 {
			l.sendChange()
		}
	}, func() { l.cancelChange(c) })
}

// sendChange sends the oldest change. Like the methods below, it needs the mutex.
func (l *Lock) sendChange() {
	now := time.Now()
	for len(l.changes) > 0 {
		if c := l.changes[0]; !now.Before(c.giveUpAt) {
			c.finish(l.client.conn.timeoutOf(&c.call))
		} else if !l.canLastFor(millis(c.TTLMs), now) {
			c.finish(ttlPending(l.name, l.pendingTTL))
		} else {
			break
		}
		l.changes = l.changes[1:]
	}
	if len(l.changes) == 0 {
		return
	}
	c := l.changes[0]
	if ttl := millis(c.TTLMs); ttl > 0 {
		// The service may apply a shorter TTL at any moment from now on.
		l.setDeadline(now.Add(min(timeLeft(l.deadline, now), trusted(ttl))))
		if at := now.Add(ttl / 3); at.Before(l.nextRenewal.at) {
			l.renewAt(at)
		}
	}
	if l.deadline.Before(c.giveUpAt) {
		c.giveUpAt = l.deadline
	}
	c.done, c.staysOpen = l.changed, l.continueWith
	l.client.conn.submit(&c.call, 0)
}

// canLastFor reports whether a renewal with this TTL keeps the lock for that long. The client trusts it
// only for the pending TTL, which is enough while the lock renews itself.
func (l *Lock) canLastFor(ttl time.Duration, now time.Time) bool {
	return ttl <= l.pendingTTL || l.renewsItself(now.Add(ttl))
}

func (l *Lock) changed(m *message, err *Error) {
	c := l.changes[0]
	if l.check(time.Now()) == 0 {
		// The end of the lock has told the caller.
		return
	}
	l.changes = l.changes[1:]
	l.recordPendingTTL(c, m)
	l.renewed(&c.call, m, err)
	if l.check(time.Now()) == 0 {
		c.finish(lostError(l.name, l.ended, l.failure))
		return
	}
	c.finish(l.failure)
	l.sendChange()
}

func (l *Lock) cancelChange(c *change) {
	// A change that still waits for its turn is dropped then, like one whose time is over.
	c.finish, c.giveUpAt = func(*Error) {}, time.Time{}
	l.client.conn.finish(&c.call, nil, l.client.conn.timeoutOf(&c.call))
}

// failChanges tells the callers that the lock has ended.
func (l *Lock) failChanges() {
	for _, c := range l.changes {
		l.client.conn.forget(&c.call)
		l.recordPendingTTL(c, nil)
		c.finish(lostError(l.name, l.ended, l.failure))
	}
	l.changes = nil
}

// recordPendingTTL limits all later deadlines if a copy of the change may still arrive. The response is
// nil if none came.
func (l *Lock) recordPendingTTL(c *change, response *message) {
	isAccountedFor := c.sends == 0 || (c.sends == 1 && response != nil && response.Status < 500)
	if c.TTLMs > 0 && !isAccountedFor {
		l.pendingTTL = min(l.pendingTTL, millis(c.TTLMs))
	}
}
