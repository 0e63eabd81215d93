package holdfast

import (
	"cmp"
	"slices"
	"time"
)

// A CloseOption changes how [Client.Shutdown] ends held locks.
type CloseOption func(*closeParams)

type closeParams struct {
	grace       time.Duration
	hasGrace    bool
	leavesLocks bool
}

// Grace sets how long the holders of all locks and sessions have to stop their work and release: at
// most 24 h.
func Grace(grace time.Duration) CloseOption {
	return func(p *closeParams) { p.grace, p.hasGrace = grace, true }
}

// LeaveLocks lets locks and sessions expire instead of releasing them. It makes the default [Grace] 0.
func LeaveLocks() CloseOption {
	return func(p *closeParams) { p.leavesLocks = true }
}

// Close fails open calls with [ErrClosed], and cancels the contexts of all locks and sessions. Holders
// that have ever called Context, Err or Remaining then have 2 s to stop their work and release. After
// that, Close releases the rest and disconnects, within about half a second.
//
// Only a log handler or token function that blocks outlives it. The error is always nil.
func (c *Client) Close() error {
	return c.Shutdown()
}

// Shutdown is [Client.Close] with options. It fails only if an option is invalid. Later calls wait for
// the first one.
func (c *Client) Shutdown(options ...CloseOption) error {
	var p closeParams
	for _, option := range options {
		option(&p)
	}
	if !p.hasGrace && !p.leavesLocks {
		p.grace = defaultGrace
	}
	if err := checkRange("Grace", p.grace, 0, graceMax); err != nil {
		return err
	}
	c.closeOnce.Do(func() { c.shutDown(p) })
	return nil
}

func (c *Client) shutDown(p closeParams) {
	c.beginClosing()
	c.conn.mu.Lock()
	c.conn.beginClosing()
	held := c.allHeld()
	for _, lock := range held {
		lock.end("closed")
	}
	isUnused := func(l *Lock) bool { return !p.hasGrace && !l.isInUse.Load() }
	c.awaitHolders(slices.DeleteFunc(slices.Clone(held), isUnused), time.Now().Add(p.grace))
	for _, lock := range held {
		// The end of a session releases all its locks with one request, but starts their lock delays.
		if !p.leavesLocks && (lock.session == nil || lock.hasLockDelay) {
			lock.discard()
		}
	}
	c.conn.mu.Unlock()
	c.conn.close()
	c.conn.log.flush()
}

// isInGrace reports whether the lock was lost only to Close, which still renews it. It needs the mutex.
func (l *Lock) isInGrace() bool {
	return l.ended == "closed" && !l.isReleaseSent && l.client.conn.ctx.Err() == nil
}

// awaitHolders needs the mutex, and unlocks it while it waits. It renews the claims, because a TTL
// may be shorter than the grace.
func (c *Client) awaitHolders(awaited []*Lock, giveUpAt time.Time) {
	renewals := map[*Lock]*call{}
	due := schedule{readAt: time.Now()}
	for _, l := range awaited {
		l = cmp.Or(l.session, l)
		due.set(&l.nextRenewal, l.nextRenewal.at)
	}
	for now := time.Now(); len(awaited) > 0 && now.Before(giveUpAt); now = time.Now() {
		due.run(now, func(l *Lock) {
			if l.isReleaseSent || !l.renewsItself(now) {
				return
			}
			if renewals[l] == nil {
				// The lock is lost already, so the response changes nothing.
				renewals[l] = &call{request: l.renewRequest(), giveUpAt: giveUpAt, isFinal: true, done: func(*message, *Error) {}}
			}
			due.set(&l.nextRenewal, now.Add(max(gracePoll, min(l.ttl, l.pendingTTL)/3)))
			c.conn.submit(renewals[l], 0)
		})
		c.conn.mu.Unlock()
		time.Sleep(gracePoll)
		c.conn.mu.Lock()
		for len(awaited) > 0 && awaited[0].isReleaseSent && !awaited[0].isKeepOpen {
			awaited = awaited[1:]
		}
	}
	for _, k := range renewals {
		c.conn.forget(k)
	}
}
