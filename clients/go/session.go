package holdfast

import (
	"context"
	"fmt"
	"iter"
	"time"
)

// Session has locks that live and end together. One request renews all of them. It is safe for
// concurrent use.
type Session struct {
	// claim has no name, and the session's id as its token.
	claim  *Lock
	params params
}

// Session opens a session. [TTL] applies to it and all its locks. The other options are the defaults of
// its locks. [MaxHold] is not allowed, and the client's default for it does not apply.
func (c *Client) Session(ctx context.Context, options ...AcquireOption) (*Session, error) {
	defaults := c.conn.defaults
	defaults.maxHold = nil
	p, err := defaults.with(options)
	if err != nil {
		return nil, err
	}
	if p.maxHold != nil {
		return nil, badRequest("a session can't have a MaxHold")
	}
	r := request{Op: "session.open", TTLMs: p.TTLMs, Owner: p.Owner, hasOwner: p.hasOwner}
	claim, err := c.claim(ctx, &acquiring{request: r, giveUpAt: time.Now().Add(c.conn.timeout)})
	if err != nil {
		return nil, err
	}
	p.TTLMs, p.SessionID, p.session = 0, claim.token, claim
	return &Session{claim, p}, nil
}

// Acquire is [Client.Acquire] in the session, without the options [TTL] and [MaxHold].
func (s *Session) Acquire(ctx context.Context, name string, options ...AcquireOption) (*Lock, error) {
	return s.claim.client.Acquire(ctx, name, s.bind(options)...)
}

// TryAcquire is [Client.TryAcquire] in the session.
func (s *Session) TryAcquire(ctx context.Context, name string, options ...AcquireOption) (*Lock, bool, error) {
	return s.claim.client.TryAcquire(ctx, name, s.bind(options)...)
}

// Elect is [Client.Elect] in the session.
func (s *Session) Elect(ctx context.Context, name string, options ...AcquireOption) (*Lock, error) {
	return s.Acquire(ctx, name, forElection(options)...)
}

// Campaign is [Client.Campaign] in the session. It ends with an error when the session does.
func (s *Session) Campaign(ctx context.Context, name string, options ...AcquireOption) iter.Seq2[*Lock, error] {
	return s.claim.client.Campaign(ctx, name, s.bind(forElection(options))...)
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
	fmt.Fprintf(f, "session of %q", s.params.Owner)
}

func (s *Session) bind(options []AcquireOption) []AcquireOption {
	return append([]AcquireOption{func(p *params) error {
		*p = s.params
		return nil
	}}, options...)
}
