package holdfast

// When the client looks for another server although its link responds. The methods need the mutex.

import (
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"
)

func (k *call) isRenewal() bool {
	return k.Op == "renew" || k.Op == "session.keepalive"
}

// isUnconfirmed reports whether the server has yet to accept the last copy of a wait or watch.
func (k *call) isUnconfirmed() bool {
	return k.isInFlight || k.rejection != nil
}

func (k *call) overdueAfter() time.Duration {
	return max(overdueMin, k.giveUpAt.Sub(k.firstSentAt)/overdueDivisor)
}

// mustFinishHere leaves the second half of a call's time to one server, so that a slow service can
// finish. A server that has rejected the call has nothing to finish.
func (k *call) mustFinishHere(now time.Time) bool {
	return k.isInFlight && k.giveUpAt.Sub(now) < now.Sub(k.firstSentAt)
}

// renewed raises the client's patience after a slow success. A move discards most responses that are on
// their way, and the next server may be as slow.
func (c *connection) renewed(k *call, now time.Time) {
	took := now.Sub(k.sentAt)
	if took < overdueMin {
		return
	}
	if took > c.slowest || !now.Before(c.slowUntil) {
		c.slowest = took
	}
	// Until the lock's next renewal has had its response.
	if until := now.Add(min(delayMemory, k.giveUpAt.Sub(k.firstSentAt))); until.After(c.slowUntil) {
		c.slowUntil = until
	}
}

// expectedFor returns for how long a response may still come, given how slow the renewals have been.
func (c *connection) expectedFor(k *call, now time.Time) time.Duration {
	if !k.isInFlight {
		return 0
	}
	return min(k.sentAt.Add(slowFactor*c.slowest).Sub(now), c.slowUntil.Sub(now))
}

// reconsider looks for another server if the error says that this one can't serve.
func (c *connection) reconsider(k *call, code string) {
	cannotServe := isCutOff(code) || (code == "internal" && k.isRenewal())
	if code == "overloaded" {
		c.overloadedAt = time.Now()
	} else if code == "draining" {
		c.endMove()
		c.search(Forever)
		c.kept, c.drainingURL = nil, c.link.url
	} else if cannotServe && len(c.urls) > 1 && c.cancelDial == nil && time.Since(c.rejectedAt[0]) > avoidInterval {
		c.rejectedAt = [2]time.Time{c.rejectedAt[1], time.Now()}
		c.leave(k, "it responded with "+code)
	}
}

// checkRenewals exists because a server may hold a renewal for longer than its lock lasts, and still
// respond to pings.
func (c *connection) checkRenewals(now time.Time) {
	for overdue := &c.agenda.overdue; c.cancelDial == nil && overdue.hasDue(rankOf(now)); {
		k := (*overdue)[0].call
		if due := max(rankOf(c.linkedAt), rankOf(c.lastLeftAt)) + k.overdueAfter(); due > rankOf(now) {
			overdue.set(&k.overdue, due)
		} else if k.mustFinishHere(now) {
			overdue.remove(&k.overdue)
		} else if left := c.expectedFor(k, now); left > 0 {
			overdue.set(&k.overdue, rankOf(now)+left)
		} else if c.agenda.mustFinishBy(rankOf(k.giveUpAt), now) {
			// A move for one lock must not cost a lock that has less time left.
			overdue.set(&k.overdue, rankOf(now)+tick)
		} else {
			// Even a single URL may lead to another process next time.
			c.leave(k, "a renewal is overdue")
			return
		}
	}
}

// checkDelays leaves a server that delays any other call. A move discards most responses that are on their
// way. So each one doubles the client's patience, and a service that is slow everywhere can still respond.
func (c *connection) checkDelays(now time.Time) {
	// A move would only carry the load to the next server.
	if now.Sub(c.overloadedAt) < overloadMemory {
		return
	}
	if now.Sub(c.delayedAt) > delayMemory {
		c.delayMoves = 0
	}
	if c.agenda.mustFinishBy(math.MaxInt64, now) {
		return
	}
	for delays := &c.agenda.delays; c.cancelDial == nil && delays.hasDue(c.tickTime); {
		k := (*delays)[0].call
		if due := k.delayedAt(c.delayMoves); due > c.tickTime {
			// The added patience may end before that.
			delays.set(&k.delay, min(due, c.tickTime+max(tick, delayMemory-now.Sub(c.delayedAt))))
		} else if k.mustFinishHere(now) {
			delays.remove(&k.delay)
		} else if left := c.expectedFor(k, now); left > 0 {
			delays.set(&k.delay, c.tickTime+left)
		} else {
			c.delayMoves, c.delayedAt = c.delayMoves+1, now
			c.leave(k, "a response is overdue")
			return
		}
	}
}

// move follows the server's request to look for one with fewer sockets.
func (c *connection) move(below int) {
	if c.cancelDial == nil && !c.isClosing && below > 0 && !slices.ContainsFunc(c.calls(), (*call).mayHaveForced) {
		c.moveBelow = below
		c.turn(c.link.url)
		c.dial()
	}
}

// endMove makes way for a search that takes any server.
func (c *connection) endMove() {
	if c.moveBelow > 0 {
		c.stopDialing()
	}
}

// leave makes the server the last choice for a while.
func (c *connection) leave(k *call, why string) {
	if c.link == nil || c.cancelDial != nil {
		return
	}
	c.log.add(slog.LevelWarn, "trying to replace "+c.link.url+": "+why)
	c.lastLeftAt, c.leavingFor, c.tries = time.Now(), k, 0
	c.leftAt[c.link.url] = c.lastLeftAt
	c.turn(c.link.url)
	c.search(searchTime)
}

func (c *connection) search(limit time.Duration) {
	c.searchUntil = time.Now().Add(limit)
	c.dial()
}

// checkSearch ends a search that has found nothing. It also measures again when a server is no longer
// avoided, because the client may have left a near server for a distant one.
func (c *connection) checkSearch() {
	if !c.searchUntil.IsZero() && time.Now().After(c.searchUntil) {
		c.stopDialing()
	}
	if c.cancelDial == nil && c.endAvoidance() && len(c.urls) > 1 {
		c.kept = c.link
		c.search(searchTime)
	}
}

// endAvoidance reports whether a server has been avoided for long enough, and is an ordinary choice again.
func (c *connection) endAvoidance() bool {
	before := len(c.leftAt)
	maps.DeleteFunc(c.leftAt, func(_ string, at time.Time) bool { return time.Since(at) >= avoidFor })
	return len(c.leftAt) < before
}
