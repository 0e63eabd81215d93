package holdfast

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
)

// A CloseOption changes how [Client.Shutdown] ends held locks.
type CloseOption func(*closeParams)

type closeParams struct {
	grace         time.Duration
	hasGrace      bool
	leavesLocks   bool
	releasesLocks bool
	giveUpAt      time.Time
}

// Grace sets how long running firings have to finish, and then the holders of all locks and sessions to stop
// their work and release: at most 24 h for both.
func Grace(grace time.Duration) CloseOption {
	return func(p *closeParams) { p.grace, p.hasGrace = grace, true }
}

// ReleaseLocks releases the locks and sessions that would be left to expire, even if their holders are still
// working. Use it for a lock that is held for the life of the process, or in a test. Without [Grace], the
// client then waits only for [Client.Once] and [Client.Campaign], whose locks it never releases.
func ReleaseLocks() CloseOption {
	return func(p *closeParams) { p.releasesLocks = true }
}

// LeaveLocks disconnects after the grace period, so that even the locks of campaigns expire. Running firings
// are lost at once. It makes the default [Grace] 0.
func LeaveLocks() CloseOption {
	return func(p *closeParams) { p.leavesLocks = true }
}

// Close fails open calls with [ErrClosed], cancels the contexts of all locks and sessions, and waits up to 2 s
// for their holders to release them. It then returns within about half a second. An earlier release that is
// not on disk yet gets the rest of its timeout.
//
// Close never shortens a lock. That of a [Client.Campaign] is renewed until the body of its loop ends. Any other
// that is still held is logged and left to expire with a full TTL, unless its holder releases it.
//
// All that begins when the last running firing of [Client.Once] has ended. Until then, Close only ends
// elections, leaderships and other calls of Once. If the 2 s end first, it returns, and the client finishes
// closing after the firing.
//
// The client's socket and goroutines end with its last lock. The error is always nil.
func (c *Client) Close() error {
	return c.Shutdown()
}

// Shutdown is [Client.Close] with options. It fails only if an option is invalid. Later calls wait for
// the first one, whose options apply.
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
	if p.leavesLocks && p.releasesLocks {
		return badRequest("ReleaseLocks contradicts LeaveLocks")
	}
	c.conn.mu.Lock()
	if c.finishClosing == nil {
		p.giveUpAt = time.Now().Add(p.grace)
		c.closeParams, c.finishClosing = p, sync.OnceFunc(func() { c.shutDown(p) })
		c.endElections()
	}
	hasFirings := c.awaitFirings()
	c.conn.mu.Unlock()
	if hasFirings {
		c.conn.log.flush()
	} else {
		c.finishClosing()
	}
	return nil
}

// endElections ends leaderships, and the waits for one or for a firing. It needs the mutex.
func (c *Client) endElections() {
	for _, k := range c.conn.calls() {
		if k.standsBy() {
			c.conn.finish(k, nil, closedError())
		}
	}
	for _, lock := range c.allHeld() {
		if lock.isLeadership {
			lock.signal("closed")
		}
	}
}

// standsBy reports whether this is the acquire of a leadership or a firing.
func (k *call) standsBy() bool { return k.Standby || k.Firing != "" }

// awaitFirings reports whether any outlast the grace period. It needs the mutex.
func (c *Client) awaitFirings() bool {
	if c.closeParams.leavesLocks {
		return false
	}
	c.conn.poll(gracePoll, func() bool { return len(c.firings) == 0 || !time.Now().Before(c.closeParams.giveUpAt) })
	if len(c.firings) > 0 {
		c.conn.flush()
	}
	for lock := range c.firings {
		const text = "the client has closed while a job is still running; if the process exits first, its firing can run again"
		c.conn.log.add(slog.LevelWarn, text, "lock", lock.name)
	}
	return len(c.firings) > 0
}

// firingEnded lets a close go on, which may have returned already. It needs the mutex.
func (c *Client) firingEnded(lock *Lock) {
	if delete(c.firings, lock); len(c.firings) == 0 && c.finishClosing != nil {
		go c.finishClosing()
	}
}

func (c *Client) shutDown(p closeParams) {
	c.conn.mu.Lock()
	c.conn.beginClosing()
	held := c.allHeld()
	// These end with their last lock. A session without locks is left alone, because another process may use it.
	sessions := slices.DeleteFunc(slices.Clone(held), func(l *Lock) bool { return p.leavesLocks || !l.hasMembers() })
	for _, lock := range held {
		lock.signal("closed")
	}
	awaited := slices.DeleteFunc(slices.Clone(held), func(l *Lock) bool { return p.releasesLocks && !p.hasGrace && !l.isInBlock.Load() })
	c.conn.poll(gracePoll, func() bool {
		sessions = endEmpty(sessions)
		for len(awaited) > 0 && awaited[0].isStopped {
			awaited = awaited[1:]
		}
		return (len(awaited) == 0 && c.finishing == 0) || !time.Now().Before(p.giveUpAt)
	})
	// A group that the close has failed releases its locks, which reached no caller.
	giveUpAt := time.Now().Add(finishTime)
	c.conn.poll(time.Millisecond, func() bool { return c.openGroups.Load() == 0 || time.Now().After(giveUpAt) })
	sessions = endEmpty(sessions)
	if p.leavesLocks {
		for _, lock := range held {
			lock.end("closed")
		}
	} else if p.releasesLocks {
		releaseLeftOver(held)
	}
	if len(c.held) == 0 && c.finishing == 0 {
		c.conn.mu.Unlock()
		c.conn.close()
	} else {
		renewed := leaveToExpire(slices.Collect(maps.Values(c.held)))
		c.conn.flush()
		c.warnOfLeftOver(held)
		c.conn.mu.Unlock()
		go c.linger(sessions, renewed)
	}
	c.conn.log.flush()
}

// linger stays connected until the last lock is released or has expired.
func (c *Client) linger(sessions, renewed []*Lock) {
	c.conn.mu.Lock()
	c.conn.poll(tick, func() bool {
		sessions = endEmpty(sessions)
		renewed = leaveToExpire(renewed)
		return len(c.held) == 0 && c.finishing == 0
	})
	c.conn.mu.Unlock()
	c.conn.close()
}

// The functions below need the mutex.

// endEmpty ends the sessions whose last lock has ended, and returns the others.
func endEmpty(sessions []*Lock) []*Lock {
	return slices.DeleteFunc(sessions, func(session *Lock) bool {
		if session.timeToKeep(time.Now()) > 0 && !session.hasMembers() {
			session.end("closed")
			session.discard()
		}
		return session.isStopped
	})
}

// leaveToExpire renews these for the last time. It returns those that a block still needs.
func leaveToExpire(renewers []*Lock) []*Lock {
	return slices.DeleteFunc(renewers, func(l *Lock) bool {
		if l.hasBlock() {
			return false
		}
		now := time.Now()
		l.renewItself(now)
		l.renewUntil = now
		return true
	})
}

// releaseLeftOver needs each session after its locks.
func releaseLeftOver(held []*Lock) {
	hasBlock := map[*Lock]bool{}
	for _, lock := range held {
		hasBlock[lock] = lock.hasBlock()
	}
	for _, lock := range held {
		if lock.isStopped || hasBlock[lock] {
			continue
		}
		// The end of a session releases all its locks with one request, but starts their lock delays.
		isCovered := lock.session != nil && !lock.hasLockDelay && !hasBlock[lock.session]
		if lock.end("closed"); !isCovered {
			lock.discard()
		}
	}
}

func (c *Client) warnOfLeftOver(held []*Lock) {
	var names []string
	for _, lock := range held {
		if !lock.isStopped && !lock.isInBlock.Load() && !lock.hasMembers() {
			names = append(names, cmp.Or(lock.name, "a session"))
		}
	}
	if len(names) > 0 {
		const text = "the client has closed, and these locks are left to expire; release them first, or close with ReleaseLocks"
		c.conn.log.add(slog.LevelWarn, text, "locks", names[:min(len(names), loggedNamesMax)], "count", len(names))
	}
}

func (l *Lock) hasMembers() bool { return l.members != nil && !l.members.isEmpty() }

// hasBlock reports whether the client runs work under the lock, or under one in this session.
func (l *Lock) hasBlock() bool {
	if l.members != nil {
		for member := range l.members.all {
			if member.isInBlock.Load() {
				return true
			}
		}
	}
	return !l.isStopped && l.isInBlock.Load()
}
