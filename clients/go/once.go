package holdfast

// A firing uses two ordinary locks: the job's lock, and a marker. Only a success acquires the marker, and
// nothing releases it. So a marker that is held proves a success, whoever checks or dies.

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
)

const markerSeparator = "#once"

// Keep sets how long [Client.Once] remembers a success: 1 s to 24 h. The default is 24 h. Other calls
// reject it; use [Lock.Keep] there.
func Keep(keep time.Duration) AcquireOption {
	return func(p *params) error {
		p.keep = keep
		return checkRange("Keep", keep, ttlMin, ttlMax)
	}
}

// Once runs work for the firing of a job that key names, such as its scheduled time, unless a caller in any
// process has done so successfully. It reports whether it has called work.
//
// The first caller runs work under the job's lock. The others wait, by default without a limit, and return
// false as soon as it has succeeded. If it fails, or its process dies, the next caller runs it. Firings of
// one name don't overlap.
//
// The context of work ends with ctx, or when the lock is lost. Work that stops early must return an error.
// If the success can't be recorded, the error has the code "not_recorded". Such a firing can run again, like
// one whose process dies right after its work.
func (c *Client) Once(ctx context.Context, name, key string, work func(context.Context, *Lock) error, options ...AcquireOption) (ran bool, err error) {
	f, err := c.newFiring(name, key, options)
	if err != nil {
		return false, err
	}
	lock, err := f.awaitTurn(ctx)
	if lock == nil {
		return false, err
	}
	defer f.release(ctx, lock)
	// The lock stays held after ctx has ended, so that the next caller does not start while this one stops.
	defer context.AfterFunc(ctx, func() { lock.cancel(context.Cause(ctx)) })()
	if err := work(lock.Context(), lock); err != nil {
		if lost := lock.err(); lost != nil && !errors.Is(err, ErrLockLost) {
			return true, errors.Join(err, lost)
		}
		return true, err
	}
	return true, f.recordSuccess(lock)
}

type firing struct {
	client       *Client
	name, marker string
	params       params
	waitUntil    time.Time
}

func (c *Client) newFiring(name, key string, options []AcquireOption) (*firing, error) {
	marker, err := markerOf(name, key)
	if err != nil {
		return nil, err
	}
	p, err := c.conn.defaults.with(append([]AcquireOption{Wait(Forever), Keep(ttlMax)}, options...))
	if err != nil {
		return nil, err
	}
	if p.Mode != "" || p.Limit > 0 || p.Permits > 0 {
		return nil, badRequest("Once needs an exclusive lock, not Shared or a Semaphore")
	}
	return &firing{c, name, marker, p, time.Now().Add(p.wait)}, nil
}

// markerOf must give the same name as the other clients: see "Once per firing" in docs/internals/clients.md.
func markerOf(name, key string) (string, error) {
	if err := checkName(name); err != nil {
		return "", err
	}
	if strings.Contains(name, markerSeparator) {
		return "", badRequest("the name of a job must not contain %q", markerSeparator)
	}
	if err := checkString("the key of a firing", key, nameBytesMax); err != nil {
		return "", err
	}
	if key == "" || strings.ContainsFunc(key, unicode.IsControl) {
		return "", badRequest("the key of a firing must not be empty or have control characters")
	}
	usual := name + markerSeparator + "=" + key
	// A colon in the key would turn such a name into that of a place.
	mayChangePlace := strings.HasPrefix(name, "@") && !strings.Contains(name, ":")
	if len(usual) <= nameBytesMax && !mayChangePlace {
		return usual, nil
	}
	tail := fmt.Sprintf("%s~%x", markerSeparator, sha256.Sum256([]byte(usual)))
	return strings.ToValidUTF8(name[:min(len(name), nameBytesMax-len(tail))], "") + tail, nil
}

type firingState int

const (
	firingUnknown firingState = iota
	firingOpen
	firingDone
)

// awaitTurn returns the job's lock if the caller must do the work.
func (f *firing) awaitTurn(ctx context.Context) (*Lock, error) {
	for {
		if state, err := f.read(ctx); state == firingDone || err != nil {
			return nil, err
		}
		lock, err := f.acquireUnlessDone(ctx)
		if err != nil {
			return nil, err
		}
		if lock == nil {
			continue
		}
		state, err := f.read(ctx)
		if state == firingOpen && lock.Err() == nil {
			return lock, nil
		}
		f.release(ctx, lock)
		if state == firingDone || err != nil {
			return nil, err
		}
	}
}

// read reports no outage while the wait lasts.
func (f *firing) read(ctx context.Context) (firingState, error) {
	marker, err := f.client.Get(ctx, f.marker)
	var e *Error
	switch {
	case errors.As(err, &e) && e.Retryable && time.Now().Before(f.waitUntil):
		return firingUnknown, nil
	case err != nil:
		return firingUnknown, err
	case marker.Held:
		return firingDone, nil
	}
	return firingOpen, nil
}

// acquireUnlessDone leaves the queue when the marker appears, because a long run of another firing may be
// ahead in it.
func (f *firing) acquireUnlessDone(ctx context.Context) (*Lock, error) {
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	p := f.params
	if p.wait = max(0, time.Until(f.waitUntil)); p.wait > 0 {
		go func() {
			// The watch only shortens the wait. If it fails, the caller finds the marker when its turn comes.
			for marker := range f.client.Watch(waiting, f.marker) {
				if marker.Held {
					stop()
				}
			}
		}()
	}
	lock, err := f.client.claim(waiting, f.client.newAcquire(f.name, p))
	if err != nil && waiting.Err() != nil {
		return nil, ctx.Err()
	}
	if errors.Is(err, ErrLockHeld) {
		if state, _ := f.read(ctx); state == firingDone {
			return nil, nil
		}
	}
	return lock, err
}

// recordSuccess acquires the marker, also on a client that is closing. It tries for as long as the job's lock
// would outlast an outage. Unlike other acquires it is never withdrawn, because a late copy is still true.
func (f *firing) recordSuccess(lock *Lock) error {
	conn := f.client.conn
	return f.client.await(context.Background(), func(finish func(*Error)) {
		if lock.timeToKeep(time.Now()) == 0 {
			finish(lostError(lock.name, lock.ended, lock.failure))
			return
		}
		r := request{Op: "acquire", Name: f.marker, LockToken: newToken(), TTLMs: f.params.keep.Milliseconds(), Owner: f.params.Owner}
		k := &call{request: r, giveUpAt: time.Now().Add(max(conn.timeout, lock.ttl)), isFinal: true}
		k.done = func(m *message, err *Error) {
			// With lock_held, another caller has recorded a success. With not_held, an earlier copy has.
			if err == nil && m.Code != "" && m.Code != "lock_held" && m.Code != "not_held" {
				err = errorOf(m)
			}
			if err != nil {
				const format = "the work of %q has succeeded, but may run again, because that was not recorded: %s"
				err = &Error{Code: "not_recorded", Message: fmt.Sprintf(format, f.name, err.Message), cause: err}
			}
			finish(err)
		}
		conn.submit(k, 0)
	}, func() {})
}

// release ignores a failure, which only delays the next holder. The client logs it if its retries fail too.
func (f *firing) release(ctx context.Context, lock *Lock) {
	_ = lock.Release(ctx)
}
