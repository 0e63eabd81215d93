package holdfast

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// Session has locks that live and end together. One request renews all of them. It is safe for
// concurrent use.
type Session struct {
	// claim has no name, and the session's id as its token.
	claim *Lock
	terms terms
}

// Session opens a session. [TTL] applies to it and all its locks. The other options are the defaults of
// its locks.
func (c *Client) Session(ctx context.Context, options ...AcquireOption) (*Session, error) {
	t, err := c.conn.defaults.with(options)
	if err != nil {
		return nil, err
	}
	r := request{Op: "session.open", TTLMs: t.TTLMs, Owner: t.Owner}
	claim, err := c.claim(ctx, &acquiring{call: call{request: r, giveUpAt: time.Now().Add(c.conn.timeout)}})
	if err != nil {
		return nil, err
	}
	t.TTLMs, t.SessionID, t.session = 0, claim.token, claim
	return &Session{claim, t}, nil
}

// Acquire is [Client.Acquire] in the session, without the option [TTL].
func (s *Session) Acquire(ctx context.Context, name string, options ...AcquireOption) (*Lock, error) {
	return s.claim.client.Acquire(ctx, name, s.bind(options)...)
}

// TryAcquire is [Client.TryAcquire] in the session.
func (s *Session) TryAcquire(ctx context.Context, name string, options ...AcquireOption) (*Lock, bool, error) {
	return s.claim.client.TryAcquire(ctx, name, s.bind(options)...)
}

// Elect is [Client.Elect] in the session.
func (s *Session) Elect(ctx context.Context, name string, options ...AcquireOption) (*Lock, error) {
	return s.Acquire(ctx, name, append([]AcquireOption{Wait(Forever)}, options...)...)
}

// AcquireAll is [Client.AcquireAll] in the session.
func (s *Session) AcquireAll(ctx context.Context, names []string, options ...AcquireOption) (*Group, error) {
	return s.claim.client.AcquireAll(ctx, names, s.bind(options)...)
}

// Context is like [Lock.Context].
func (s *Session) Context() context.Context { return s.claim.Context() }

// Remaining is like [Lock.Remaining].
func (s *Session) Remaining() time.Duration { return s.claim.Remaining() }

// Err is like [Lock.Err].
func (s *Session) Err() error { return s.claim.Err() }

// End ends the session and frees its locks at once, so stop their work first. It returns errors like
// [Lock.Release].
func (s *Session) End(ctx context.Context) error { return s.claim.Release(ctx) }

// Format keeps the session's id out of logs, whatever the verb.
func (s *Session) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "session of %q", s.terms.Owner)
}

func (s *Session) bind(options []AcquireOption) []AcquireOption {
	return append([]AcquireOption{func(t *terms) error {
		*t = s.terms
		return nil
	}}, options...)
}

// keptAlive extends the locks of a session. It needs the mutex.
func (l *Lock) keptAlive(k *call, m *message) {
	now := time.Now()
	var unsubscribed []*Lock
	for member := range l.members {
		// A keep-alive that was sent before a lock was acquired did not renew it.
		if member.check(now) > 0 && k.sentAt.After(member.grantedAt) {
			member.prolong(k, m)
		}
		if !member.grantedAt.After(l.client.conn.linkedAt) {
			unsubscribed = append(unsubscribed, member)
		}
	}
	// The event of a forced release goes to the socket that acquired the lock, and a keep-alive succeeds
	// without that lock. So the locks of earlier sockets are verified in turn.
	slices.SortFunc(unsubscribed, func(a, b *Lock) int { return a.verifiedAt.Compare(b.verifiedAt) })
	for _, member := range unsubscribed[:min(len(unsubscribed), verifiesMax)] {
		member.verifiedAt = now
		l.client.conn.submit(&call{
			request:  request{Op: "verify", Name: member.name, LockToken: member.token},
			giveUpAt: l.deadline,
			done: func(m *message, err *Error) {
				if err == nil && m.Code == "" && !m.Current {
					member.end("not_held")
				}
			},
		}, 0)
	}
}

// abandonMember releases a lock of this session in the background. Its claim has no TTL of its own, so
// the release is retried for as long as the session lives. It needs the mutex.
func (l *Lock) abandonMember(name, token string) {
	k := &call{request: releaseOf(name, token), giveUpAt: time.Now().Add(l.ttl), isFinal: true}
	k.done = func(m *message, err *Error) {
		if err == nil && m.Retryable {
			err = errorOf(m)
		}
		if err != nil && l.ended == "" {
			l.client.conn.log.add(slog.LevelWarn, "retrying the release of a lock in a session", "lock", name, "error", err)
			k.giveUpAt = time.Now().Add(l.ttl)
			l.client.conn.submit(k, retryMin)
		}
	}
	l.client.conn.submit(k, 0)
}
