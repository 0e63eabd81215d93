package holdfast

import (
	"context"
	"time"
)

// Handle is a detached lock. As JSON it is the same in every client. It has the secret lock token.
type Handle struct {
	Name         string `json:"name"`
	LockToken    string `json:"lockToken"`
	FencingToken uint64 `json:"fencingToken"`
	TTLMs        int64  `json:"ttlMs"`
	// PendingTTLMs is a TTL that a late copy of an earlier renewal may still set, or 0. The adopter
	// trusts the lock for no longer than this after each renewal.
	PendingTTLMs int64 `json:"pendingTtlMs,omitempty"`
}

// Detach stops the renewals and leaves the lock held. Another client must call [Client.Adopt] before
// the TTL ends. A lock in a session can't be detached.
func (l *Lock) Detach() (Handle, error) {
	l.client.conn.mu.Lock()
	defer l.client.conn.mu.Unlock()
	if l.check(time.Now()) == 0 {
		return Handle{}, lostError(l.name, l.ended, l.failure)
	}
	if l.session != nil {
		return Handle{}, &Error{Code: "session_bound", Message: "a lock in a session can't be detached"}
	}
	l.end("detached")
	// Clients up to 0.3.0 ignore PendingTTLMs, so TTLMs is limited too.
	handle := Handle{l.name, l.token, l.fencingToken, min(l.ttl, l.pendingTTL).Milliseconds(), 0}
	if l.pendingTTL < Forever {
		handle.PendingTTLMs = l.pendingTTL.Milliseconds()
	}
	return handle, nil
}

// Adopt takes over a lock that a client has detached, and sets its TTL to that of the handle. If the
// lock has ended meanwhile, the error is [ErrLockLost]. After any other error the handle stays valid.
func (c *Client) Adopt(ctx context.Context, handle Handle) (*Lock, error) {
	if err := checkString("the lock token of a handle", handle.LockToken, tokenBytesMax); err != nil {
		return nil, err
	}
	for _, ms := range []int64{handle.TTLMs, handle.PendingTTLMs} {
		if err := checkRange("a TTL of a handle", ms, ttlMin.Milliseconds(), ttlMax.Milliseconds()); ms != 0 && err != nil {
			return nil, err
		}
	}
	r := request{Op: "renew", Name: handle.Name, LockToken: handle.LockToken}
	return c.claim(ctx, &acquiring{call: call{request: r, giveUpAt: time.Now().Add(c.conn.timeout)}, handle: handle})
}

// pendingTTLs has, by lock token, the shortest TTL of the renewals that are unaccounted for. Such a
// request can arrive after any delay, and then replaces the TTL that later ones have set.
type pendingTTLs struct {
	byToken map[string]time.Duration
	tokens  []string // the oldest first
}

// of returns Forever if no TTL is pending.
func (p *pendingTTLs) of(token string) time.Duration {
	if ttl, isPending := p.byToken[token]; isPending {
		return ttl
	}
	return Forever
}

// add ignores a ttlMs of 0. Held locks have their own copy, so dropping the oldest does not affect them.
func (p *pendingTTLs) add(token string, ttlMs int64) {
	if ttlMs == 0 {
		return
	}
	if p.of(token) == Forever {
		p.tokens = append(p.tokens, token)
	}
	p.byToken[token] = min(p.of(token), millis(ttlMs))
	if len(p.tokens) > pendingTokensMax {
		delete(p.byToken, p.tokens[0])
		p.tokens = p.tokens[1:]
	}
}
