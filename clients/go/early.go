package holdfast

import (
	"log/slog"
	"time"
)

// earlyReleases are the releases whose callers may go on before the commit. It needs the mutex.
//
//	marked ─ the interim response ─► unconfirmed ─► ended
//	   └──── the server sends none ───────────────► ended
//
// An unconfirmed release stays an open call, and is retried, because a failover may undo it.
type earlyReleases struct {
	// The marked and the unconfirmed calls, with their locks.
	open map[*call]*Lock
	// Some of those, with the end of their callers' timeouts. Until then, Close waits for them.
	unconfirmed map[*call]time.Time
	// Copies up to this id were sent before the end of an unconfirmed release that needed a retry.
	lastDoubtfulID uint64
}

// markEarly must precede submit.
func (c *connection) markEarly(k *call, lock *Lock) {
	if !c.waitsForCommits && !c.isClosing && len(c.early.open) < earlyReleasesMax {
		c.early.open[k], k.isEarly = lock, true
	}
}

// returnEarly follows the interim response. Later copies are ordinary releases, which commit at once.
func (c *connection) returnEarly(k *call) {
	lock, tellCaller := c.early.open[k], k.done
	c.early.unconfirmed[k] = k.giveUpAt
	k.isEarly, k.giveUpAt = false, time.Now().Add(releaseRetry)
	c.agenda.update(k)
	k.done = func(m *message, err *Error) {
		if err == nil && m.Code != "" && !m.isGone() {
			err = errorOf(m)
		}
		if err == nil {
			return
		}
		c.log.add(slog.LevelWarn, "a lock may stay held until its TTL ends", "lock", k.Name, "error", err)
		// The session's keep-alives would renew the claim for ever.
		if lock.session != nil {
			lock.abandon()
		}
	}
	tellCaller(&message{Status: 204}, nil)
}

func (e *earlyReleases) ended(k *call, lastID uint64) {
	if _, wasUnconfirmed := e.unconfirmed[k]; wasUnconfirmed && k.sends > 1 {
		e.lastDoubtfulID = lastID
	}
	delete(e.open, k)
	delete(e.unconfirmed, k)
}

// isDoubtful reports whether the response may show a claim that this client had released before the call.
func (e *earlyReleases) isDoubtful(k *call, m *message) bool {
	isBlocked := k.Op == "acquire" && (m.Code == "lock_held" || m.Code == "wait_timeout" || m.Code == "mode_conflict")
	isRead := (k.Op == "get" || k.Op == "verify") && m.Code == ""
	if !isBlocked && !isRead {
		return false
	}
	for release := range e.unconfirmed {
		if release.Name == k.Name && release.firstID < k.firstID {
			return true
		}
	}
	return k.ID <= e.lastDoubtfulID
}

// askAgain drops a doubtful response. If the call's time runs out first, it fails as a timeout.
func (c *connection) askAgain(k *call) {
	k.rejection = unavailable("doubtful, because a release of this client was not confirmed yet")
	c.resendLater(k, min(time.Until(k.giveUpAt)/3, backoffWaitingMax, backoff(k.retries)))
	k.retries++
	c.log.add(slog.LevelDebug, "retrying", "op", k.Op, "lock", k.Name, "error", k.rejection)
}

func (e *earlyReleases) areAwaited() bool {
	now := time.Now()
	for _, until := range e.unconfirmed {
		if now.Before(until) {
			return true
		}
	}
	return false
}
