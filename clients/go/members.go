package holdfast

// The locks of a session. The methods need the connection's mutex.

import (
	"container/list"
	"log/slog"
	"time"
)

// members are the held locks of a session. Once a keep-alive has renewed a lock, it has the session's
// deadline, so later keep-alives and ticks don't visit it.
type members struct {
	recent map[*Lock]bool // those that still have a deadline of their own
	// The event of a forced release goes to the socket that acquired the lock, and a keep-alive succeeds
	// without that lock. So the locks of earlier sockets are verified in turn. Each lock is in one list.
	withEvents, toVerify list.List

	newSession newSession
	parked     map[*acquiring]bool // the acquires that the service can't tell of the session's end
}

func newMembers(c *Client) *members {
	return &members{recent: map[*Lock]bool{}, newSession: newSession{client: c}, parked: map[*acquiring]bool{}}
}

func (m *members) add(l *Lock) {
	l.inSession, m.recent[l] = m.withEvents.PushBack(l), true
}

func (m *members) remove(l *Lock) {
	m.withEvents.Remove(l.inSession)
	m.toVerify.Remove(l.inSession)
	delete(m.recent, l)
}

func (m *members) isEmpty() bool { return m.withEvents.Len()+m.toVerify.Len() == 0 }

func (m *members) end(reason string) {
	for _, locks := range []*list.List{&m.withEvents, &m.toVerify} {
		for locks.Len() > 0 {
			locks.Front().Value.(*Lock).end(reason)
		}
	}
	for a := range m.parked {
		a.end(sessionEnded())
	}
}

func (m *members) relinked() {
	for m.withEvents.Len() > 0 {
		l := m.withEvents.Remove(m.withEvents.Front()).(*Lock)
		l.inSession = m.toVerify.PushBack(l)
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
			m.recent[l] = true
		}
	}
	for range min(m.toVerify.Len(), verifiesMax) {
		next := m.toVerify.Front()
		m.toVerify.MoveToBack(next)
		next.Value.(*Lock).verify()
	}
}

func (l *Lock) verify() {
	l.client.conn.submit(&call{
		request:  request{Op: "verify", Name: l.name, LockToken: l.token},
		giveUpAt: l.session.deadline,
		done: func(m *message, err *Error) {
			if err == nil && m.Code == "" && !m.Current {
				l.end("not_held")
			}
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
			l.client.conn.abandon(name, token, releaseRetry)
		}
	}
	l.client.conn.submit(k, 0)
}
