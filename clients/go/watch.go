package holdfast

import (
	"container/list"
	"context"
	"iter"
	"time"
)

// Watch yields the state of a lock now and after each change. A slow reader gets only the newest state.
// The watch ends with its loop, or after it has yielded an error, such as that of ctx.
func (c *Client) Watch(ctx context.Context, name string) iter.Seq2[State, error] {
	return func(yield func(State, error) bool) {
		if err := checkName(name); err != nil {
			yield(State{}, err)
			return
		}
		w := c.startWatch(name)
		defer c.stopWatch(w)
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
	firstRead    call // only if it has missed the subscription's first state
	hasState     bool
	revision     uint64
	newest       chan *message
	failure      chan *Error
}

func (c *Client) startWatch(name string) *watch {
	w := &watch{newest: make(chan *message, 1), failure: make(chan *Error, 1)}
	never := time.Now().Add(Forever)
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	s, exists := c.subscriptions[name]
	if !exists {
		s = &subscription{client: c}
		s.call = call{request: request{Op: "watch", Name: name}, giveUpAt: never, done: s.received}
		c.subscriptions[name] = s
	}
	w.subscription, w.element = s, s.watches.PushBack(w)
	if !exists {
		c.conn.submit(&s.call, 0)
	} else if s.hasState {
		// The last event would not do: the expiry times in it are out of date.
		w.firstRead = call{request: request{Op: "get", Name: name}, giveUpAt: never, done: w.read}
		c.conn.submit(&w.firstRead, 0)
	}
	return w
}

func (c *Client) stopWatch(w *watch) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.conn.forget(&w.firstRead)
	s := w.subscription
	if s.watches.Remove(w.element); s.watches.Len() == 0 {
		s.end()
	}
}

// lateEvent passes on the changes that a new link may miss before it has the watch.
func (c *Client) lateEvent(m *message) {
	if s := c.subscriptions[m.Name]; s != nil && m.Event == "changed" && s.isUnconfirmed() {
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
	if !w.hasState {
		w.received(m, err)
	}
}

// received is called with the mutex held, so nothing else sends on the channels.
func (w *watch) received(m *message, err *Error) {
	if err == nil && m.Code != "" {
		err = errorOf(m)
	}
	if err != nil {
		if len(w.failure) == 0 {
			w.failure <- err
		}
		return
	}
	// After a reconnect the state arrives again, perhaps from a server that is slightly behind.
	if m.Revision < w.revision {
		return
	}
	w.revision, w.hasState = m.Revision, true
	select {
	case <-w.newest:
	default:
	}
	w.newest <- m
}
