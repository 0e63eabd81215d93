package holdfast

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"time"
)

// Acquire acquires a lock, or waits for it if [Wait] is set. If the lock is held, the error is
// [ErrLockHeld]. A call that fails or is cancelled leaves nothing held.
//
// ctx limits the call, not the lock: the lock is held until it is released or lost.
func (c *Client) Acquire(ctx context.Context, name string, options ...AcquireOption) (*Lock, error) {
	p, err := c.conn.defaults.resolve(options)
	if err != nil {
		return nil, err
	}
	return c.acquireOne(ctx, name, p)
}

// TryAcquire is like [Client.Acquire], but returns false instead of [ErrLockHeld].
func (c *Client) TryAcquire(ctx context.Context, name string, options ...AcquireOption) (*Lock, bool, error) {
	lock, err := c.Acquire(ctx, name, options...)
	if errors.Is(err, ErrLockHeld) {
		return nil, false, nil
	}
	return lock, err == nil, err
}

// Elect is like [Client.Acquire], but waits without a limit by default. The lock is one leadership.
// The service knows the wait as a standby's, so it raises no alert.
func (c *Client) Elect(ctx context.Context, name string, options ...AcquireOption) (*Lock, error) {
	return c.Acquire(ctx, name, forElection(options)...)
}

// forElection puts the mark last, because a session's first option replaces all earlier ones.
func forElection(options []AcquireOption) []AcquireOption {
	standby := func(p *params) error {
		p.Standby = true
		return nil
	}
	return append(append([]AcquireOption{Wait(Forever)}, options...), standby)
}

func (c *Client) newAcquire(name string, p params) *acquiring {
	now := time.Now()
	k := call{request: p.request, giveUpAt: now.Add(p.wait + c.conn.timeout)}
	k.Op, k.Name = "acquire", name
	if p.wait > 0 {
		k.waitUntil = now.Add(p.wait)
	}
	return &acquiring{call: k, session: p.session, maxHold: p.maxHold}
}

func (c *Client) claim(ctx context.Context, a *acquiring) (*Lock, error) {
	if err := checkName(a.Name); err != nil && a.Op != "session.open" {
		return nil, err
	}
	values := context.WithoutCancel(ctx)
	err := c.await(ctx, func(finish func(*Error)) { a.begin(c, values, finish) }, a.cancel)
	return a.lock, err
}

// acquiring is one acquire, adoption or opening of a session, until the caller gets the result. It runs
// with the mutex held, so the lock is known before the next event about it is read.
//
//	sent ─ granted ─► the caller gets the lock
//	  ▲ ├─ granted, but its time is over ─► released, and sent again
//	  └─┴─ rejected, and time is left to wait
//	       rejected, cancelled, no response ─► an error, and whatever may be held is released
//
// Before it is sent, it may be parked: for a pause, and then in its lock's [longQueue].
type acquiring struct {
	call
	client  *Client
	ctx     context.Context
	finish  func(*Error)
	lock    *Lock
	session *Lock          // of an acquire, or nil
	maxHold *time.Duration // nil: no limit

	ranked               // in the long queue
	order  time.Duration // its rank there, which rises with each call
	// These are set until the first response of an attempt.
	queue     *longQueue
	isInRound bool
}

// firstResponse says how an attempt has left its long queue.
type firstResponse int

const (
	withdrawn firstResponse = iota // before any response
	accepted                       // granted, or queued by the service
	rejected
)

// begin takes the context whose values the lock gets.
func (a *acquiring) begin(c *Client, values context.Context, finish func(*Error)) {
	c.lastOrder++
	a.client, a.ctx, a.finish, a.done, a.order = c, values, finish, a.responded, c.lastOrder
	if !a.waitUntil.IsZero() {
		a.queued = func() { a.makeRoom(accepted, func() {}) }
	}
	a.start(0)
}

// start begins an attempt.
func (a *acquiring) start(pause time.Duration) {
	if a.Op != "adopt" {
		// The attempt gets a new token.
		a.sends = 0
	}
	a.unpark()
	switch queue := a.client.queues[a.Name]; {
	case a.client.conn.isClosing || (a.client.finishClosing != nil && a.standsBy()):
		a.end(closedError())
	case a.hasSessionEnded():
		a.end(sessionEnded())
	case pause > 0:
		a.park(time.Now().Add(pause), func() { a.start(0) })
	case queue != nil && !a.waitUntil.IsZero():
		queue.add(a)
	default:
		a.send()
	}
}

func (a *acquiring) send() {
	a.unpark()
	switch a.Op {
	case "acquire":
		a.LockToken = newToken()
	case "session.open":
		a.SessionID = newToken()
	}
	a.client.conn.submit(&a.call, 0)
}

func (a *acquiring) park(until time.Time, wake func()) {
	if a.session != nil {
		a.session.members.parked[a] = true
	}
	a.client.conn.park(&a.call, until, wake)
}

func (a *acquiring) unpark() {
	if a.session != nil {
		delete(a.session.members.parked, a)
	}
}

// makeRoom lets the acquires behind this attempt go on. Its queue does so only after next, which may put
// the wait back at the head.
func (a *acquiring) makeRoom(how firstResponse, next func()) {
	if queue := a.queue; queue != nil {
		queue.remove(a, how)
		defer queue.advance()
	}
	next()
}

// cancel withdraws the acquire without telling the caller.
func (a *acquiring) cancel() {
	a.client.conn.forget(&a.call)
	a.unpark()
	a.makeRoom(withdrawn, a.letGo)
}

func (a *acquiring) end(err *Error) {
	a.cancel()
	a.finish(err)
}

func (a *acquiring) hasSessionEnded() bool {
	return a.session != nil && a.session.check(time.Now()) == 0
}

// letGo releases whatever the token may hold, or may get from a copy that is still on its way. For an
// adoption that is the new token, so the handle stays valid unless the exchange has happened.
func (a *acquiring) letGo() {
	switch {
	case a.sends == 0:
	case a.session != nil:
		a.session.abandonMember(a.Name, a.LockToken)
	default:
		a.client.conn.abandon(releaseOf(a.Name, a.token()), millis(a.TTLMs))
	}
}

func (a *acquiring) responded(m *message, err *Error) {
	switch {
	case err != nil:
		a.end(err)
	case m.Code == "":
		a.makeRoom(accepted, func() { a.decide(m) })
	default:
		a.makeRoom(rejected, func() { a.decide(m) })
	}
}

func (a *acquiring) decide(m *message) {
	switch {
	case m.Code == "":
		a.granted(m)
	case m.Code == "not_held" && a.Op == "adopt":
		a.finish(lostError(a.Name, m.Code, nil))
	case m.Code == "not_held" && time.Now().Before(a.giveUpAt):
		// An earlier copy was granted, and that claim ended before the client heard of it.
		a.start(backoffMin)
	default:
		a.rejected(m)
	}
}

func (a *acquiring) granted(m *message) {
	now := time.Now()
	if timeLeft(deadlineOf(a.sentAt, m, Forever), now) >= usableMin && !a.hasSessionEnded() {
		a.lock = a.client.keep(a, m)
		a.finish(nil)
		return
	}
	// This process or the response was delayed, and another client may hold the lock by now. Or the
	// session has ended, which start reports. Another copy of an adoption renews its claim.
	triesAgain := now.Before(a.giveUpAt)
	if a.Op != "adopt" || !triesAgain {
		a.letGo()
	}
	if triesAgain {
		a.start(0)
		return
	}
	a.finish(unavailable("the lock was granted, but its TTL had passed when the response came"))
}

func (a *acquiring) rejected(m *message) {
	if a.sends > 1 || (m.Status >= 500 && !a.yieldsTo(m)) {
		a.letGo()
	}
	if m.Code == "queue_full" && time.Now().Before(a.waitUntil) {
		queue := a.client.queueWasFull(a.Name, m)
		a.start(0)
		// A new queue is empty if the wait's session has ended.
		queue.advance()
		return
	}
	// The service ends a long wait that was not continued in time. A quota may have room later.
	err, pause := errorOf(m), min(millis(m.RetryAfterMs), backoffMax)
	if m.Code == "lock_held" || m.Code == "wait_timeout" {
		err, pause = heldError(m, a.Name, !a.waitUntil.IsZero()), backoffMin
	}
	if pause > 0 && time.Now().Add(pause).Before(a.waitUntil) {
		a.start(pause)
		return
	}
	a.finish(err)
}

func newToken() string {
	var bits [16]byte
	if _, err := rand.Read(bits[:]); err != nil {
		panic("holdfast: the system has no random numbers: " + err.Error())
	}
	return hex.EncodeToString(bits[:])
}
