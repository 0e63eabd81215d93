package holdfast

import (
	"log/slog"
	"slices"
	"sync"
	"time"
)

// A CloseOption changes how [Client.Shutdown] ends held locks.
type CloseOption func(*closeParams)

type closeParams struct {
	grace       time.Duration
	hasGrace    bool
	leavesLocks bool
	giveUpAt    time.Time
}

// Grace sets how long running firings have to finish, and then the holders of all locks and sessions to stop
// their work and release: at most 24 h for both.
func Grace(grace time.Duration) CloseOption {
	return func(p *closeParams) { p.grace, p.hasGrace = grace, true }
}

// LeaveLocks lets all locks and sessions expire, also those in use, and running firings are lost. It makes
// the default [Grace] 0.
func LeaveLocks() CloseOption {
	return func(p *closeParams) { p.leavesLocks = true }
}

// Close fails open calls with [ErrClosed], and cancels the contexts of all locks and sessions. A lock is
// in use if its holder has ever called Context, Err or Remaining, or if it was granted after Close was
// called. Close waits up to 2 s for such holders to release. It then releases the locks that are not in
// use, and returns within about half a second. An earlier release that is not on disk yet gets the rest of
// its timeout.
//
// All that begins when the last running firing of [Client.Once] has ended. Until then, Close only ends
// elections, leaderships and other calls of Once. If the 2 s end first, it returns, and the client finishes
// closing after the firing.
//
// A lock that is still in use, and its session, are renewed until the holder releases it or the process
// exits. Otherwise only a log handler or token function that blocks outlives Close. The error is always nil.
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
	for _, lock := range held {
		lock.signal("closed")
	}
	awaited := slices.DeleteFunc(slices.Clone(held), func(l *Lock) bool { return !p.hasGrace && !l.isNeeded() })
	c.conn.poll(gracePoll, func() bool {
		for len(awaited) > 0 && awaited[0].isStopped {
			awaited = awaited[1:]
		}
		return (len(awaited) == 0 && c.finishing == 0) || !time.Now().Before(p.giveUpAt)
	})
	var sessions map[*Lock]bool
	if p.leavesLocks {
		for _, lock := range held {
			lock.end("closed")
		}
	} else {
		sessions = releaseUnused(held)
	}
	if len(c.held) == 0 && c.finishing == 0 {
		c.conn.mu.Unlock()
		c.conn.close()
	} else {
		c.conn.flush()
		c.conn.mu.Unlock()
		go c.linger(sessions)
	}
	c.conn.log.flush()
}

// releaseUnused returns the sessions that last only because one of their locks is in use. It needs the mutex.
func releaseUnused(held []*Lock) map[*Lock]bool {
	// A holder may begin to use its lock at any time, so each is asked once. A session comes after its locks.
	var unused []*Lock
	sessions, hasNeededLock := map[*Lock]bool{}, map[*Lock]bool{}
	for _, lock := range held {
		switch {
		case lock.isNeeded():
			hasNeededLock[lock.session] = true
		case hasNeededLock[lock]:
			sessions[lock] = true
		default:
			unused = append(unused, lock)
		}
	}
	for _, lock := range unused {
		// The end of a session releases all its locks with one request, but starts their lock delays.
		isCovered := lock.session != nil && !lock.hasLockDelay && !hasNeededLock[lock.session]
		if lock.end("closed"); !isCovered {
			lock.discard()
		}
	}
	return sessions
}

// linger stays connected until the holders of the locks in use have released or lost them.
func (c *Client) linger(sessions map[*Lock]bool) {
	c.conn.mu.Lock()
	c.conn.poll(tick, func() bool {
		for session := range sessions {
			if session.members.isEmpty() {
				delete(sessions, session)
				session.end("closed")
				session.discard()
			}
		}
		return len(c.held) == 0 && c.finishing == 0
	})
	c.conn.mu.Unlock()
	c.conn.close()
}

// spareIfClosing counts all locks of a group as in use if its last one has come during a close.
func (c *Client) spareIfClosing(locks []*Lock) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.finishClosing != nil {
		for _, lock := range locks {
			lock.isInUse.Store(true)
		}
	}
}

// isNeeded reports whether work may still rely on the lock. It needs the mutex.
func (l *Lock) isNeeded() bool {
	return !l.isStopped && (l.isInUse.Load() || (l.session != nil && l.session.isInUse.Load()))
}
