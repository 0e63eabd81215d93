// Package holdfast is the client of the Holdfast lock service.
//
// A [Lock] renews itself, and cancels its context before the service can grant it to another client:
//
//	lock, err := client.Acquire(ctx, "order-1", holdfast.TTL(10*time.Second), holdfast.Wait(5*time.Second))
//	if err != nil {
//		return err
//	}
//	defer lock.Release(ctx)
//	return save(lock.Context(), order, lock.FencingToken())
//
// The client can't stop work that ignores that context. Pass the fencing token to the resource, which
// must reject lower tokens than it has seen.
package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// Client talks to one Holdfast service over one WebSocket. It is safe for concurrent use.
type Client struct {
	conn       *connection
	openGroups atomic.Int32 // the running calls of AcquireAll

	// These are guarded by conn.mu.
	held          map[string]*Lock // what renews itself, by lock token or session id
	bound         map[string]*Lock // the locks in sessions, by lock token
	expiries      schedule
	renewals      schedule
	subscriptions map[string]*subscription // by name
	queues        map[string]*longQueue    // by name
	lastOrder     time.Duration            // of an acquire
	finishing     int                      // open calls that record finished work, for which a closed client stays connected
	firings       map[*Lock]bool           // the running ones
	closeParams   closeParams              // of the first Close
	finishClosing func()                   // nil until the first Close; it runs once, without the mutex
}

// New returns a client for the service at url, which may list several URLs, separated by commas. It
// connects at its first call, and reconnects by itself.
func New(url string, options ...Option) (*Client, error) {
	return newClient(append([]Option{WithURLs(url)}, options...))
}

func newClient(options []Option) (*Client, error) {
	if err := checkProcessOwner(); err != nil {
		return nil, err
	}
	s := &settings{timeout: defaultTimeout, log: logQueue{logger: slog.Default()}, continueAfter: continueAfter}
	s.turns = map[string]*atomic.Uint32{}
	s.lookUp = func(ctx context.Context, host string) ([]net.IPAddr, error) {
		return net.DefaultResolver.LookupIPAddr(ctx, host)
	}
	for _, option := range append([]Option{WithDefaults(TTL(defaultTTL))}, options...) {
		if err := option(s); err != nil {
			return nil, err
		}
	}
	if s.key == nil {
		s.key = func(context.Context) (string, error) { return "", nil }
	}
	c := &Client{held: map[string]*Lock{}, bound: map[string]*Lock{}, firings: map[*Lock]bool{}}
	c.subscriptions, c.queues = map[string]*subscription{}, map[string]*longQueue{}
	c.expiries.readAt, c.renewals.readAt = time.Now(), time.Now()
	c.conn = &connection{settings: s, listener: c, open: map[uint64]*call{}, lastID: ping.ID, lockTimeLeft: Forever}
	c.conn.cluster = newCluster(s, c.conn.leaveOlderCopy)
	c.conn.agenda.moving, c.conn.agenda.unconfirmed = map[*call]bool{}, map[*call]bool{}
	c.conn.early = earlyReleases{open: map[*call]*Lock{}, unconfirmed: map[*call]time.Time{}}
	c.conn.leftAt = map[string]time.Time{}
	c.conn.ctx, c.conn.stop = context.WithCancel(context.Background())
	return c, nil
}

// Format keeps lock tokens out of logs, whatever the verb.
func (c *Client) Format(f fmt.State, _ rune) {
	fmt.Fprint(f, "client of ", c.conn.urls)
}

// Get reads the current state of a lock.
func (c *Client) Get(ctx context.Context, name string) (State, error) {
	response, err := c.query(ctx, request{Op: "get", Name: name})
	if err != nil {
		return State{}, err
	}
	return response.state(), nil
}

// Verify reports whether the fencing token holds the lock at this moment.
func (c *Client) Verify(ctx context.Context, name string, fencingToken uint64) (bool, error) {
	response, err := c.query(ctx, request{Op: "verify", Name: name, FencingToken: fencingToken})
	return err == nil && response.Current, err
}

func (c *Client) query(ctx context.Context, r request) (*message, error) {
	if err := checkName(r.Name); err != nil {
		return nil, err
	}
	return c.ask(ctx, r)
}

// ask returns the response if it is a success.
func (c *Client) ask(ctx context.Context, r request) (*message, error) {
	var response *message
	k := &call{request: r, giveUpAt: time.Now().Add(c.conn.timeout)}
	err := c.await(ctx, func(finish func(*Error)) {
		k.done = func(m *message, err *Error) {
			if response = m; err == nil && m.Code != "" {
				err = errorOf(m)
			}
			finish(err)
		}
		c.conn.submit(k, 0)
	}, func() { c.conn.forget(k) })
	return response, err
}

// await calls start, and waits until finish is called. If ctx ends first, it calls cancel, after which
// finish must not be called. All three run with the mutex held.
func (c *Client) await(ctx context.Context, start func(finish func(*Error)), cancel func()) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	result := make(chan *Error, 1)
	c.conn.mu.Lock()
	start(func(err *Error) { result <- err })
	c.conn.mu.Unlock()
	select {
	case err := <-result:
		return err.orNil()
	case <-ctx.Done():
	}
	// The context is the caller's code, so it must not run under the mutex.
	ended := ctx.Err()
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if len(result) > 0 {
		return (<-result).orNil()
	}
	cancel()
	return ended
}

func (c *Client) linked() {
	// The service reports a loss to the socket that last renewed the claim.
	now := time.Now()
	for _, lock := range c.held {
		lock.renewAt(now)
	}
}

// allHeld returns each session after its locks, so that all can end with the same reason.
func (c *Client) allHeld() []*Lock {
	return slices.AppendSeq(slices.Collect(maps.Values(c.bound)), maps.Values(c.held))
}

func (c *Client) startedOver() {
	for _, lock := range c.allHeld() {
		lock.end("not_held")
	}
	for _, s := range c.subscriptions {
		for w := range s.all {
			w.revision = 0
		}
	}
}

func (c *Client) tick(now time.Time) time.Duration {
	c.renewals.run(now, func(l *Lock) { l.renewItself(now) })
	return c.expiries.run(now, func(l *Lock) { l.end("expired") })
}

func (c *Client) event(m *message) {
	switch {
	case m.Event == "lost":
		if lock := cmp.Or(c.held[m.LockToken], c.bound[m.LockToken]); lock != nil {
			lock.end(m.Reason)
			if lock.session != nil && m.Reason != "forced" {
				lock.session.end(m.Reason)
			}
		}
	case m.Event == "changed" || (m.Code != "" && m.Name != ""):
		if s := c.subscriptions[m.Name]; s != nil {
			s.received(m, nil)
		}
	case m.Code != "":
		// A watch that was in place has failed, and the service does not say which.
		c.conn.log.add(slog.LevelWarn, "the service reported an error without a request", "error", errorOf(m))
		for _, s := range c.subscriptions {
			c.conn.resendLater(&s.call, retryMin)
		}
	}
}
