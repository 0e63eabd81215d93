package holdfast

// The deadline, the renewals and the end of a lock or session. The methods need the connection's mutex.

import (
	"context"
	"math/rand/v2"
	"time"
)

// deadlineOf returns until when a claim can be trusted. The service starts the TTL between the request
// and its response. The client counts from the request, so it never stops later. A pending TTL may
// begin right after the request, too.
func deadlineOf(sentAt time.Time, m *message, pendingTTL time.Duration) time.Time {
	return sentAt.Add(trusted(min(millis(m.WaitedMs+m.ExpiresInMs), pendingTTL)))
}

func trusted(promised time.Duration) time.Duration {
	return promised - promised/marginDivisor - margin
}

// timeLeft also reads the wall clock, because the monotonic one may stop while the machine sleeps.
func timeLeft(deadline, now time.Time) time.Duration {
	return min(deadline.Sub(now), deadline.Round(0).Sub(now))
}

func (c *Client) keep(a *acquiring, m *message) *Lock {
	l := &Lock{
		client:       c,
		name:         a.Name,
		token:        a.token(),
		fencingToken: m.FencingToken,
		pendingTTL:   Forever,
		session:      a.session,
		grantedAt:    time.Now(),
		isFiring:     a.Firing != "",
		isLeadership: a.Standby,
		hasLockDelay: a.LockDelayMs > 0,
		wasSentOnce:  a.Op == "acquire" && a.sends == 1 && m.Status == 201 && a.session == nil,
	}
	if l.isFiring {
		c.firings[l] = true
	}
	l.ctx, l.cancel = context.WithCancelCause(a.ctx)
	l.expiry.lock, l.nextRenewal.lock = l, l
	if a.maxHold != nil {
		l.renewUntil = a.sentAt.Add(millis(m.WaitedMs) + *a.maxHold)
	}
	l.prolong(&a.call, m)
	if l.name == "" {
		l.members = newMembers(c)
	}
	if l.session == nil {
		c.held[l.token] = l
	} else {
		c.bound[l.token] = l
		l.session.members.add(l)
	}
	return l
}

func (l *Lock) prolong(k *call, m *message) {
	l.ttl = millis(m.TTLMs)
	pendingTTL := l.pendingTTL
	if len(l.changes) > 0 && l.changes[0].sends > 0 && l.changes[0].TTLMs > 0 {
		pendingTTL = min(pendingTTL, millis(l.changes[0].TTLMs))
	}
	// An automatic renewal may have overtaken this one.
	if deadline := deadlineOf(k.sentAt, m, pendingTTL); !k.sentAt.Before(l.renewedAt) {
		l.renewedAt = k.sentAt
		l.setDeadline(deadline)
	} else if deadline.After(l.deadline) {
		l.setDeadline(deadline)
	}
	left := min(millis(m.ExpiresInMs), pendingTTL)
	interval := float64(left) / 3 * (1 - renewalJitter*rand.Float64())
	l.renewAt(k.sentAt.Add(min(millis(m.WaitedMs), pendingTTL-left) + time.Duration(interval)))
}

func (l *Lock) setDeadline(deadline time.Time) {
	l.deadline = deadline
	l.client.expiries.set(&l.expiry, deadline)
	l.inGroup.update()
}

func (l *Lock) renewAt(at time.Time) {
	if l.session == nil {
		l.client.renewals.set(&l.nextRenewal, at)
	}
}

func (l *Lock) timeLeft(now time.Time) time.Duration {
	if l.followsSession {
		return timeLeft(l.session.deadline, now)
	}
	return timeLeft(l.deadline, now)
}

// check ends the lock if its deadline has passed, and returns for how long the holder may trust it.
func (l *Lock) check(now time.Time) time.Duration {
	if left := l.timeToKeep(now); l.ended == "" {
		return left
	}
	return 0
}

// timeToKeep is like check, but goes on after Close has told the holder to stop.
func (l *Lock) timeToKeep(now time.Time) time.Duration {
	if left := l.timeLeft(now); !l.isStopped && left > 0 {
		return left
	}
	l.end("expired")
	return 0
}

func (l *Lock) isLost() bool {
	return l.ended != "" && l.ended != "released" && l.ended != "detached"
}

// signal tells the holder why the lock is over.
func (l *Lock) signal(reason string) {
	if l.ended != "" {
		return
	}
	l.ended = reason
	if reason != "expired" {
		l.failure = nil
	} else if l.failure == nil && l.renewal != nil {
		l.failure = l.client.conn.timeoutOf(l.renewal)
	} else if l.failure == nil && len(l.changes) > 0 {
		l.failure = l.client.conn.timeoutOf(&l.changes[0].call)
	}
	l.failChanges()
	if l.isLost() {
		l.cancel(ErrLockLost)
	} else {
		l.cancel(nil)
	}
	l.inGroup.update()
	if l.hold != nil {
		l.holdEnded()
	}
}

// end also stops the renewals.
func (l *Lock) end(reason string) {
	if l.isStopped {
		return
	}
	l.isStopped = true
	delete(l.client.held, l.token)
	l.client.expiries.remove(&l.expiry)
	l.client.renewals.remove(&l.nextRenewal)
	l.signal(reason)
	l.forgetRenewal()
	if l.session != nil {
		delete(l.client.bound, l.token)
		l.session.members.remove(l)
	}
	if l.members != nil {
		l.members.end("session_ended")
	}
	if l.isFiring {
		l.client.firingEnded(l)
	}
}

// discard releases in the background. The service may keep a claim for longer than it was trusted.
func (l *Lock) discard() {
	if !l.isReleaseSent && l.ended != "detached" {
		l.isReleaseSent = true
		l.abandon()
	}
}

func (l *Lock) abandon() {
	if l.session != nil {
		l.session.abandonMember(l.name, l.token)
	} else {
		l.client.conn.abandon(l.releaseRequest(), releaseRetry)
	}
}

// releaseRequest reports a firing as failed. Only recordSuccess reports the other outcome.
func (l *Lock) releaseRequest() request {
	r := releaseOf(l.name, l.token)
	if l.isFiring {
		r.Outcome = "failed"
	}
	return r
}

// renewRequest has no TTL, so a late copy of it can't shorten the claim.
func (l *Lock) renewRequest() request {
	if l.name == "" {
		return request{Op: "session.keepalive", SessionID: l.token}
	}
	return request{Op: "renew", Name: l.name, LockToken: l.token}
}

func (l *Lock) renewsItself(now time.Time) bool {
	return l.renewUntil.IsZero() || timeLeft(l.renewUntil, now) > 0
}

// renewItself does nothing while an automatic renewal is open, whose end schedules the next.
func (l *Lock) renewItself(now time.Time) {
	if k := new(call); l.makeAutomatic(k, now) {
		l.client.conn.submit(k, 0)
	}
}

// continueWith takes over a renewal whose older copy has succeeded.
func (l *Lock) continueWith(k *call) bool {
	return l.makeAutomatic(k, time.Now())
}

// makeAutomatic makes the call the automatic renewal, unless the lock has one or needs none.
func (l *Lock) makeAutomatic(k *call, now time.Time) bool {
	if l.timeToKeep(now) == 0 || l.renewal != nil || !l.renewsItself(now) {
		return false
	}
	id := k.ID
	k.request, k.giveUpAt, k.isFinal = l.renewRequest(), l.deadline, true
	k.ID, k.done, k.staysOpen = id, l.renewedItself, l.continueWith
	l.renewal = k
	return true
}

func (l *Lock) forgetRenewal() {
	if l.renewal != nil {
		l.client.conn.forget(l.renewal)
		l.renewal = nil
	}
}

func (l *Lock) renewedItself(m *message, err *Error) {
	l.renewed(l.renewal, m, err)
	l.renewal = nil
	now := time.Now()
	if left := l.timeToKeep(now); left > 0 && l.failure != nil {
		// The claim may still hold, so it is tried again until the deadline.
		l.renewAt(now.Add(max(retryMin, left/3)))
	}
}

func (l *Lock) renewed(k *call, m *message, err *Error) {
	now := time.Now()
	switch {
	case l.timeToKeep(now) == 0:
		// A response after the deadline does not revive the lock.
	case err != nil:
		l.failure = err
	case m.isGone():
		l.end(m.Code)
	case m.Code != "":
		l.failure = errorOf(m)
	default:
		l.failure = nil
		l.forgetRenewal()
		l.prolong(k, m)
		if l.members != nil {
			l.members.keptAlive(k.sentAt, now)
			l.members.checkForced(m.Forced)
		}
	}
}
