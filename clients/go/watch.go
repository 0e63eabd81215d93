package holdfast

import (
	"cmp"
	"container/list"
	"context"
	"iter"
	"time"
)

// Watch yields the state of a lock now and after each change. A slow reader gets only the newest state.
// The watch ends with its loop, or after it has yielded an error, such as that of ctx. It outlasts any
// outage.
func (c *Client) Watch(ctx context.Context, name string) iter.Seq2[State, error] {
	return c.watch(ctx, name, 0, checkName(name))
}

// WatchWithTimeout is like [Client.Watch], but ends with [ErrUnavailable] once the service has not
// confirmed the state for the timeout: 100 ms to 24 h.
func (c *Client) WatchWithTimeout(ctx context.Context, name string, timeout time.Duration) iter.Seq2[State, error] {
	invalid := cmp.Or(checkName(name), checkRange("the timeout", timeout, timeoutMin, timeoutMax))
	return c.watch(ctx, name, timeout, invalid)
}

func (c *Client) watch(ctx context.Context, name string, timeout time.Duration, invalid error) iter.Seq2[State, error] {
	return func(yield func(State, error) bool) {
		if invalid != nil {
			yield(State{}, invalid)
			return
		}
		w := c.startWatch(name)
		defer c.stopWatch(w)
		if timeout > 0 {
			w.setTimeout(timeout)
		}
		for {
			select {
			case <-ctx.Done():
				yield(State{}, ctx.Err())
				return
			case err := <-w.failure:
				yield(State{}, err)
				return
			case event := <-w.newest:
				if !yield(event.state(), nil) {
					return
				}
			}
		}
	}
}

// subscription serves all watches of a name, because the service keeps one per name and socket. It is a
// call that stays open, so each new link sends it again.
type subscription struct {
	call
	client   *Client
	watches  list.List
	hasState bool
}

// watch is one loop over [Client.Watch].
type watch struct {
	subscription *subscription
	element      *list.Element
	firstRead    call     // only if it has missed the subscription's first state
	last         *message // nil until it has had a state
	revision     uint64
	newest       chan *message
	failure      chan *Error
	hasFailed    bool

	// With a timeout, it reads the lock while it gets no events: an outage is as silent as an unchanged lock.
	timeout   time.Duration
	check     call
	nextCheck *time.Timer // nil: no check is due
}

func (c *Client) startWatch(name string) *watch {
	w := &watch{newest: make(chan *message, 1), failure: make(chan *Error, 1)}
	never := time.Now().Add(Forever)
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	s, exists := c.subscriptions[name]
	if !exists {
		s = &subscription{client: c}
		s.call = call{Op: "watch", Name: name, giveUpAt: never, done: s.received}
		c.subscriptions[name] = s
	}
	w.subscription, w.element = s, s.watches.PushBack(w)
	if !exists {
		c.conn.submit(&s.call, 0)
	} else if s.hasState {
		// The last event would not do: the expiry times in it are out of date.
		w.firstRead = call{Op: "get", Name: name, giveUpAt: never, done: w.read}
		c.conn.submit(&w.firstRead, 0)
	}
	return w
}

func (c *Client) stopWatch(w *watch) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.conn.forget(&w.firstRead)
	w.stopCheck()
	s := w.subscription
	if s.watches.Remove(w.element); s.watches.Len() == 0 {
		s.end()
	}
}

// lateEvent passes on losses, and the changes that a new link may miss before it has the watch.
func (c *Client) lateEvent(m *message) {
	if m.Event == "lost" {
		c.event(m)
	} else if s := c.subscriptions[m.Name]; s != nil && m.Event == "changed" && s.isUnconfirmed() {
		s.received(m, nil)
	}
}

func (s *subscription) all(yield func(*watch) bool) {
	for e := s.watches.Front(); e != nil && yield(e.Value.(*watch)); {
		e = e.Next()
	}
}

func (s *subscription) received(m *message, err *Error) {
	if s.hasState = err == nil && m.Code == ""; !s.hasState {
		s.end()
	}
	for w := range s.all {
		w.received(m, err)
	}
}

func (s *subscription) end() {
	if c := s.client; c.subscriptions[s.Name] == s {
		delete(c.subscriptions, s.Name)
		c.conn.forget(&s.call)
		c.conn.notify(request{Op: "unwatch", Name: s.Name})
	}
}

// read drops the response if an event was faster. Any later change has its own event.
func (w *watch) read(m *message, err *Error) {
	if w.last == nil {
		w.received(m, err)
	}
}

// setTimeout locks the mutex itself.
func (w *watch) setTimeout(timeout time.Duration) {
	conn := w.subscription.client.conn
	conn.mu.Lock()
	defer conn.mu.Unlock()
	w.timeout = timeout
	w.restartCheck()
}

func (w *watch) restartCheck() {
	if w.timeout == 0 || w.hasFailed {
		return
	}
	w.stopCheck()
	conn := w.subscription.client.conn
	var timer *time.Timer
	timer = conn.after(w.timeout/watchCheckDivisor, func() {
		// A timer that has fired may have been waiting for the mutex when it was stopped.
		if w.nextCheck == timer {
			get := request{Op: "get", Name: w.subscription.Name}
			w.check = call{request: get, giveUpAt: time.Now().Add(w.timeout), done: w.checked}
			conn.submit(&w.check, 0)
		}
	})
	w.nextCheck = timer
}

func (w *watch) stopCheck() {
	if w.nextCheck != nil {
		w.nextCheck.Stop()
		w.nextCheck = nil
		w.subscription.client.conn.forget(&w.check)
	}
}

func (w *watch) checked(m *message, err *Error) {
	if err == nil && m.Code != "" {
		err = errorOf(m)
	}
	switch {
	case err != nil && err.Retryable:
		stale := unavailable("the watch of %q may be out of date: %s", w.subscription.Name, err.Message)
		stale.cause = err
		w.received(nil, stale)
	case err == nil && w.last != nil && m.showsSameAs(w.last):
		w.restartCheck()
	default:
		w.received(m, err)
	}
}

// received is called with the mutex held, so nothing else sends on the channels.
func (w *watch) received(m *message, err *Error) {
	if w.hasFailed {
		return
	}
	if err == nil && m.Code != "" {
		err = errorOf(m)
	}
	if err != nil {
		w.hasFailed = true
		w.stopCheck()
		w.failure <- err
		return
	}
	w.restartCheck()
	// After a reconnect the state arrives again, perhaps from a server that is slightly behind.
	if m.Revision < w.revision {
		return
	}
	w.revision, w.last = m.Revision, m
	select {
	case <-w.newest:
	default:
	}
	w.newest <- m
}
