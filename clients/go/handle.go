package holdfast

import (
	"context"
	"time"
)

// Handle is a detached lock, which a client in any language can adopt as JSON. It has the secret lock token.
type Handle struct {
	// Programs write unkeyed literals of this type and embed it, so it can get neither fields nor JSON methods.

	Name         string `json:"name"`
	LockToken    string `json:"lockToken"`
	FencingToken uint64 `json:"fencingToken"`
	TTLMs        int64  `json:"ttlMs"`
}

// ExportedLock is a [Handle] with all the fields that the handles of the other clients have.
type ExportedLock struct {
	Handle
	// PendingTTLMs is a TTL that a late copy of an earlier renewal may set until the lock is imported, or 0.
	PendingTTLMs int64 `json:"pendingTtlMs,omitempty"`
}

// Detach is [Lock.Export] for [Client.Adopt].
func (l *Lock) Detach() (Handle, error) {
	exported, err := l.Export()
	return exported.Handle, err
}

// Export stops the renewals and leaves the lock held. Another client must call [Client.Import] before
// the TTL ends. A lock in a session can't be exported.
func (l *Lock) Export() (ExportedLock, error) {
	l.client.conn.mu.Lock()
	defer l.client.conn.mu.Unlock()
	if l.check(time.Now()) == 0 {
		return ExportedLock{}, lostError(l.name, l.ended, l.failure)
	}
	if l.session != nil {
		return ExportedLock{}, sessionBound("detached")
	}
	l.end("detached")
	// A shorter TTL that the holder has asked for applies even without a response.
	handle := ExportedLock{Handle: Handle{l.name, l.token, l.fencingToken, min(l.ttl, l.pendingTTL).Milliseconds()}}
	if l.pendingTTL < Forever {
		handle.PendingTTLMs = l.pendingTTL.Milliseconds()
	}
	return handle, nil
}

// Adopt is [Client.Import] for a [Handle].
func (c *Client) Adopt(ctx context.Context, handle Handle) (*Lock, error) {
	return c.adopt(ctx, handle)
}

// Import takes over a lock that a client has exported, and sets its TTL to that of the handle. The lock gets
// a new lock token, so a handle works only once. If it was used before, or the lock has ended, the error is
// [ErrLockLost]. If the call ends without a response, the handle either stays valid or the lock is released.
func (c *Client) Import(ctx context.Context, handle ExportedLock) (*Lock, error) {
	return c.adopt(ctx, handle.Handle)
}

// ImportFor is [Client.Import] with a [MaxHold], which counts from this call.
func (c *Client) ImportFor(ctx context.Context, handle ExportedLock, maxHold time.Duration) (*Lock, error) {
	return c.adopt(ctx, handle.Handle, MaxHold(maxHold))
}

func (c *Client) adopt(ctx context.Context, handle Handle, options ...AcquireOption) (*Lock, error) {
	p, err := c.conn.defaults.with(options)
	if err != nil {
		return nil, err
	}
	if err := checkString("the lock token of a handle", handle.LockToken, tokenBytesMax); err != nil {
		return nil, err
	}
	if err := checkRange("the TTL of a handle", handle.TTLMs, ttlMin.Milliseconds(), ttlMax.Milliseconds()); handle.TTLMs != 0 && err != nil {
		return nil, err
	}
	r := request{Op: "adopt", Name: handle.Name, LockToken: handle.LockToken, NewLockToken: newToken(), TTLMs: handle.TTLMs}
	r.Owner, r.hasOwner = p.Owner, p.hasOwner
	create := func() *acquiring {
		return &acquiring{request: r, giveUpAt: time.Now().Add(c.conn.timeout), maxHold: p.maxHold}
	}
	if c.conn.observer == nil {
		return c.claim(ctx, create())
	}
	return c.observeOne(ctx, Subject{Kind: "adoption", Names: []string{r.Name}}, create)
}
