package holdfast

// The locks of a session. The methods need the connection's mutex.

import (
	"log/slog"
	"time"
)

// allForced in the list of a keep-alive says that there were too many to list.
const allForced = 0

// members are the held locks of a session. Once a keep-alive has renewed a lock, it has the session's
// deadline, so later keep-alives and ticks don't visit it.
type members struct {
	all    map[*Lock]bool
	recent map[*Lock]bool // those that still have a deadline of their own

	// The fencing tokens that the last keep-alive has listed as forced out. Other locks may have the same.
	forced map[uint64]bool
	// The locks to verify: now, and after the next keep-alive, because the last try has failed.
	suspects, unverified []*Lock
	openVerifies         int

	client *Client
	parked map[*acquiring]bool // the acquires that the service can't tell of the session's end
}

func newMembers(c *Client) *members {
	return &members{all: map[*Lock]bool{}, recent: map[*Lock]bool{}, client: c, parked: map[*acquiring]bool{}}
}

func (m *members) add(l *Lock) {
	m.all[l] = true
	m.addRecent(l)
	// The response to an acquire may come after the keep-alive that lists its lock.
	if m.forced[l.fencingToken] || m.forced[allForced] {
		m.suspect(l)
		m.verifySuspects()
	}
}

// addRecent sees to it that a lock which has missed the last keep-alive gets the next one with two
// thirds of the TTL left.
func (m *members) addRecent(l *Lock) {
	m.recent[l] = true
	s := l.session
	if at := l.deadline.Add(-2 * s.ttl / 3); l.deadline.Before(s.deadline) && at.Before(s.nextRenewal.at) && !s.isStopped {
		s.renewAt(at)
	}
}

func (m *members) remove(l *Lock) {
	delete(m.all, l)
	delete(m.recent, l)
}

func (m *members) isEmpty() bool { return len(m.all) == 0 }

func (m *members) end(reason string) {
	for l := range m.all {
		l.end(reason)
	}
	for a := range m.parked {
		a.end(sessionEnded())
	}
}

func (m *members) keptAlive(sentAt, now time.Time) {
	// A map never shrinks, and a loop over it takes as long as when it was full.
	recent := m.recent
	m.recent = map[*Lock]bool{}
	for l := range recent {
		switch {
		case l.timeToKeep(now) == 0:
		case sentAt.After(l.grantedAt):
			l.followsSession = true
			l.client.expiries.remove(&l.expiry)
			l.inGroup.update()
		default:
			// A keep-alive that was sent before a lock was acquired did not renew it.
			m.addRecent(l)
		}
	}
}

// checkForced takes the list of a keep-alive.
func (m *members) checkForced(listed []uint64) {
	m.forced = map[uint64]bool{}
	for _, token := range listed {
		m.forced[token] = true
	}
	if len(listed) > 0 {
		for l := range m.all {
			if m.forced[l.fencingToken] || m.forced[allForced] {
				m.suspect(l)
			}
		}
	}
	for _, l := range m.unverified {
		m.suspect(l)
	}
	m.unverified = nil
	m.verifySuspects()
}

func (m *members) suspect(l *Lock) {
	if !l.isSuspect {
		l.isSuspect, m.suspects = true, append(m.suspects, l)
	}
}

func (m *members) verifySuspects() {
	for len(m.suspects) > 0 && m.openVerifies < verifiesMax && !m.client.conn.isClosing {
		l := m.suspects[0]
		if l.isSuspect, m.suspects = false, m.suspects[1:]; l.ended == "" {
			m.verify(l)
		}
	}
}

func (m *members) verify(l *Lock) {
	m.openVerifies++
	l.client.conn.submit(&call{
		Op: "verify", Name: l.name, LockToken: l.token,
		giveUpAt: time.Now().Add(l.client.conn.timeout),
		done: func(response *message, err *Error) {
			if m.openVerifies--; err != nil || response.Code != "" {
				m.unverified = append(m.unverified, l)
			} else if !response.Current {
				l.end("not_held")
			}
			m.verifySuspects()
		},
	}, 0)
}

// abandonMember releases a lock of this session in the background. Its claim has no TTL of its own, so
// the release is retried for as long as the session lives. It needs the mutex.
func (l *Lock) abandonMember(name, token string) {
	// The end of the session releases all its locks.
	if l.isReleaseSent {
		return
	}
	k := &call{request: releaseOf(name, token), giveUpAt: time.Now().Add(l.ttl), isFinal: true}
	k.done = func(m *message, err *Error) {
		if err == nil && m.Retryable {
			err = errorOf(m)
		}
		if err != nil && l.ended == "" {
			l.client.conn.log.add(slog.LevelWarn, "retrying the release of a lock in a session", "lock", name, "error", err)
			k.giveUpAt = time.Now().Add(l.ttl)
			l.client.conn.submit(k, retryMin)
		} else if err != nil && err.Retryable && !l.isReleaseSent {
			// The service may keep a session for longer than this client trusts it.
			l.client.conn.abandon(k.request, releaseRetry)
		}
	}
	l.client.conn.submit(k, 0)
}
