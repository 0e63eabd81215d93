package holdfast

// An observer is the program's code. It never runs under the connection's mutex, and its panics reach no caller.

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// An Observer is called before each acquire, on the caller's goroutine. The module otelholdfast has one for
// OpenTelemetry.
type Observer func(context.Context, Subject) Observation

// Subject says what a call acquires.
type Subject struct {
	// Kind is "lock", "group", "leadership", "firing" or "adoption".
	Kind  string
	Names []string
	// Firing is the key of a firing.
	Firing string
}

// An Observation follows one acquire, and the locks that it gets. Its methods may block, and must be safe for
// concurrent use.
type Observation interface {
	// Context replaces that of the call, so the contexts of the locks have its values.
	Context() context.Context
	// Traceparent returns the W3C trace context for the service's spans, or "".
	Traceparent() string
	// Acquired gets "acquired", "cancelled" or the code of the error. The fencing token is 0 for a group.
	Acquired(outcome string, waited time.Duration, fencingToken uint64)
	// LockEnded is called once for each lock, with "released", "detached" or the reason of its loss.
	LockEnded(outcome string, held time.Duration)
	// Done is called once: when the acquire has failed, a lock is lost, all locks have ended, or [Client.Once]
	// returns. It gets the outcome of the failed acquire, "completed", "lock_lost", "not_recorded" or "failed".
	Done(outcome string)
}

// A RejectionObserver is an [Observation] that also gets the error of an acquire, just before Acquired.
type RejectionObserver interface {
	Rejected(*Error)
}

// WithObserver reports the client's acquires, and how their locks end.
func WithObserver(observer Observer) Option {
	return func(s *settings) error {
		s.observer = observer
		return nil
	}
}

// report makes the calls of one [Observation].
type report struct {
	settings    *settings
	observation Observation
	isFiring    bool
	held        atomic.Int64 // how many of the locks have not ended
	done        sync.Once
}

// hold reports the end of one lock.
type hold struct {
	report  *report
	once    sync.Once
	endedAt time.Time // guarded by the connection's mutex
	isLost  bool      // only valid once reportEnd has returned
}

// acquireOne is the way of all single locks that the program asks for.
func (c *Client) acquireOne(ctx context.Context, name string, p params) (*Lock, error) {
	if c.conn.observer == nil {
		return c.claim(ctx, c.newAcquire(name, p))
	}
	subject := Subject{Kind: "lock", Names: []string{name}, Firing: p.Firing}
	if p.Firing != "" {
		subject.Kind = "firing"
	} else if p.Standby {
		subject.Kind = "leadership"
	}
	return c.observeOne(ctx, subject, func() *acquiring { return c.newAcquire(name, p) })
}

// observeOne creates the call after the observer has begun, so that a slow one does not use up its timeout.
func (c *Client) observeOne(ctx context.Context, subject Subject, create func() *acquiring) (lock *Lock, err error) {
	err = c.observe(ctx, subject, func(ctx context.Context, traceparent string) ([]*Lock, error) {
		a := create()
		a.Traceparent = traceparent
		lock, err = c.claim(ctx, a)
		return []*Lock{lock}, err
	})
	return lock, err
}

func (c *Client) observeGroup(ctx context.Context, names, sorted []string, p params) (group *Group, err error) {
	subject := Subject{Kind: "group", Names: slices.Clone(names)}
	err = c.observe(ctx, subject, func(ctx context.Context, traceparent string) ([]*Lock, error) {
		p.Traceparent = traceparent
		if group, err = c.acquireGroup(ctx, names, sorted, p); err != nil {
			return nil, err
		}
		return group.locks, nil
	})
	return group, err
}

// observe calls acquire, and tells the observer of it.
func (c *Client) observe(ctx context.Context, subject Subject, acquire func(context.Context, string) ([]*Lock, error)) error {
	r := &report{settings: c.conn.settings, isFiring: subject.Kind == "firing"}
	traceparent := ""
	r.guard(func() {
		r.observation = c.conn.observer(ctx, subject)
		ctx, traceparent = r.observation.Context(), r.observation.Traceparent()
	})
	startedAt := time.Now()
	locks, err := acquire(ctx, traceparent)
	if r.observation == nil {
		return err
	}
	waited, outcome, fencingToken := time.Since(startedAt), "acquired", uint64(0)
	if e, isOwn := errors.AsType[*Error](err); isOwn {
		outcome = e.Code
		if observer, wantsIt := r.observation.(RejectionObserver); wantsIt {
			r.guard(func() { observer.Rejected(e) })
		}
	} else if err != nil {
		outcome = "cancelled"
	} else if subject.Kind != "group" {
		fencingToken = locks[0].fencingToken
	}
	r.guard(func() { r.observation.Acquired(outcome, waited, fencingToken) })
	if err != nil {
		r.finish(outcome)
	} else {
		r.follow(locks)
	}
	return err
}

func (r *report) follow(locks []*Lock) {
	r.held.Store(int64(len(locks)))
	conn := locks[0].client.conn
	conn.mu.Lock()
	defer conn.mu.Unlock()
	for _, lock := range locks {
		if lock.hold = (&hold{report: r}); lock.ended != "" {
			lock.holdEnded()
		}
	}
}

func (r *report) finish(outcome string) {
	r.done.Do(func() { r.guard(func() { r.observation.Done(outcome) }) })
}

func (r *report) guard(call func()) {
	defer func() {
		if problem := recover(); problem != nil && !r.settings.hasObserverPanicked.Swap(true) {
			r.settings.log.add(slog.LevelWarn, "some spans or metrics are missing, because the observer has panicked", "panic", problem)
		}
	}()
	call()
}

// holdEnded needs the mutex. The holder's release reports itself, because the process may exit next.
func (l *Lock) holdEnded() {
	if l.hold.endedAt = time.Now(); l.ended != "released" {
		// An observer that blocks also blocks new acquires, so there are no more such goroutines than locks.
		go l.reportEnd()
	}
}

// reportEnd returns when the observer knows that the lock has ended. The mutex must not be held.
func (l *Lock) reportEnd() {
	if l.hold == nil {
		return
	}
	l.hold.once.Do(func() {
		l.client.conn.mu.Lock()
		outcome, held := l.ended, l.hold.endedAt.Sub(l.grantedAt)
		// A lock that ends with its session shares its fate, so it is no loss if the program has ended the session.
		if outcome == "session_ended" && l.session != nil {
			outcome = cmp.Or(l.session.ended, outcome)
		}
		l.client.conn.mu.Unlock()
		l.hold.isLost = outcome != "released" && outcome != "detached"
		r := l.hold.report
		r.guard(func() { r.observation.LockEnded(outcome, held) })
		switch {
		case r.isFiring:
		case l.hold.isLost:
			r.finish("lock_lost")
		case r.held.Add(-1) == 0:
			r.finish("completed")
		}
	})
}

// reportFiring takes the result of [Client.Once], after the release. Unless the work has succeeded, the error may
// be about another lock.
func (l *Lock) reportFiring(hasSucceeded bool, err error) {
	if l.hold == nil {
		return
	}
	outcome := "failed"
	if e, isOwn := errors.AsType[*Error](err); hasSucceeded && isOwn {
		outcome = e.Code
	} else if hasSucceeded {
		outcome = "completed"
	} else if l.hold.isLost {
		outcome = "lock_lost"
	}
	l.hold.report.finish(outcome)
}
