package holdfast

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestTheDeadlineCountsFromTheRequest(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire", "renew")
	acquiring := acquireLater(background, s.client(), TTL(time.Hour))
	r := s.next("acquire")
	time.Sleep(200 * time.Millisecond)
	r.grant(fields{"expiresInMs": 100_000, "waitedMs": 50})
	left := mustLock(t, acquiring).Remaining()
	equal(t, left > 0 && left <= millis(100_050-100-40-200), true)
}

func TestTheContextReadsTheClock(t *testing.T) {
	t.Parallel()
	client := newService(t).client()
	lock := mustLock(t, acquireLater(background, client))
	ctx := lock.Context()
	// As after a pause of the process, the timer has not run yet.
	client.conn.mu.Lock()
	lock.deadline = time.Now()
	client.conn.mu.Unlock()
	is(t, ctx.Err(), context.Canceled)
	equal(t, context.Cause(ctx), ErrLockLost)
}

func TestTheContextHasTheValuesOfTheCallAndEndsWithTheRelease(t *testing.T) {
	t.Parallel()
	type key struct{}
	s := newService(t)
	ctx, cancel := context.WithCancel(context.WithValue(background, key{}, "trace"))
	lock := mustLock(t, acquireLater(ctx, s.client()))
	cancel()
	child, cancelChild := context.WithCancel(lock.Context())
	defer cancelChild()
	is(t, child.Err(), nil)
	equal(t, child.Value(key{}), "trace")
	// Its result depends on whether the response comes within half a second.
	_ = lock.Release(ctx)
	equal(t, s.next("release").LockToken, lock.LockToken())
	equal(t, context.Cause(child), context.Canceled)
	is(t, lock.Release(ctx), nil)
}

func TestAGrantWhoseTimeIsOverIsReleased(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire")
	acquiring := acquireLater(background, s.client())
	stale := s.next("acquire")
	stale.grant(fields{"expiresInMs": 30})
	equal(t, s.next("release").LockToken, stale.LockToken)
	s.next("acquire").grant(nil)
	equal(t, mustLock(t, acquiring).LockToken() == stale.LockToken, false)
}

func TestALossRightBehindTheGrantIsNoticed(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire")
	acquiring := acquireLater(background, s.client(), TTL(time.Hour))
	r := s.next("acquire")
	r.push(r.granting(nil), r.forcing())
	lock := mustLock(t, acquiring)
	await(t, lock.Context().Done())
	var lost *Error
	equal(t, errors.As(lock.Release(background), &lost) && lost.Reason == "forced", true)
}

func TestARetryHasTheSameToken(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire")
	acquiring := acquireLater(background, s.client())
	r := s.next("acquire")
	token := r.LockToken
	for code, status := range map[string]int{"outcome_unknown": 504, "rate_limited": 429, "cancelled": 409} {
		r.reject(status, code)
		r = s.next("acquire")
	}
	r.grant(nil)
	equal(t, mustLock(t, acquiring).LockToken(), token)
}

func TestARejectedRetryReleasesItsToken(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire")
	acquiring := acquireLater(background, s.client())
	first := s.next("acquire")
	first.socket.CloseNow()
	s.next("acquire").reject(409, "lock_held")
	is(t, await(t, acquiring).err, ErrLockHeld)
	equal(t, s.next("release").LockToken, first.LockToken)
}

func TestALongWaitIsContinued(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire")
	client := s.client(func(s *settings) error {
		s.continueAfter = time.Millisecond
		return nil
	})
	acquiring := acquireLater(background, client, Wait(Forever))
	first, second := s.next("acquire"), s.next("acquire")
	equal(t, second.LockToken, first.LockToken)
	// Its waitedMs must not be added to the time at which a later copy was sent.
	first.grant(fields{"fencingToken": 1, "waitedMs": 240_000})
	for r := second; ; {
		r.grant(nil)
		select {
		case r = <-s.requests["acquire"]:
		case o := <-acquiring:
			equal(t, o.lock.FencingToken(), 7)
			return
		}
	}
}

func TestFailedRenewalsAreRetriedAndBecomeTheCause(t *testing.T) {
	t.Parallel()
	s := newService(t, "renew")
	lock := mustLock(t, acquireLater(background, s.client(), TTL(5*time.Second)))
	s.next("renew").reject(500, "internal")
	s.next("renew").reject(500, "internal")
	await(t, lock.Context().Done())
	err := lock.Release(background)
	is(t, err, ErrLockLost)
	equal(t, errors.Unwrap(err).(*Error).Code, "internal")
	equal(t, s.next("release").LockToken, lock.LockToken())
}

func TestAReleaseFindsTheLockGoneOnlyAtItsFirstTry(t *testing.T) {
	t.Parallel()
	s := newService(t, "release")
	client := s.client(WithDefaults(TTL(time.Hour)))
	result := mustLock(t, acquireLater(background, client)).beginRelease(0)
	s.next("release").reject(410, "not_held")
	is(t, awaitRelease(background, result), ErrLockLost)
	result = mustLock(t, acquireLater(background, client)).beginRelease(0)
	s.next("release").reject(504, "outcome_unknown")
	s.next("release").reject(410, "not_held")
	is(t, awaitRelease(background, result), nil)
}

func TestItLeavesAServerThatCannotServe(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"draining", "shard_unavailable"} {
		s, other := newService(t, "acquire"), newService(t)
		other.intercept(func(http.ResponseWriter, *http.Request) bool { return true })
		acquiring := acquireLater(background, s.client(WithURLs(other.url)))
		r := s.next("acquire")
		other.handshake.Store(nil)
		r.reject(503, code)
		equal(t, mustLock(t, acquiring).LockToken(), r.LockToken)
	}
}

func TestASlowConnectOutlastsLaterAttempts(t *testing.T) {
	t.Parallel()
	s := newService(t)
	s.intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		sleep(r.Context(), silence+500*time.Millisecond)
		return false
	})
	mustLock(t, acquireLater(background, s.client()))
}

func TestARedirectIsNotFollowed(t *testing.T) {
	t.Parallel()
	s, other := newService(t), newService(t)
	redirects := make(chan struct{}, 1_000)
	s.intercept(func(w http.ResponseWriter, r *http.Request) bool {
		http.Redirect(w, r, other.url, http.StatusTemporaryRedirect)
		redirects <- struct{}{}
		return true
	})
	client := s.client()
	acquiring := acquireLater(background, client)
	await(t, redirects)
	await(t, redirects)
	client.Close()
	is(t, await(t, acquiring).err, ErrClosed)
}

func TestATokenFunctionMayFailAndIsCalledAgainAfterARejection(t *testing.T) {
	t.Parallel()
	s := newService(t)
	s.intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("Authorization") == "Bearer new" {
			return false
		}
		w.WriteHeader(http.StatusUnauthorized)
		io.WriteString(w, `{"type":"urn:holdfast:error:unauthenticated","code":"unauthenticated"}`)
		return true
	})
	var calls atomic.Int32
	mustLock(t, acquireLater(background, s.client(WithTokenFunc(func(context.Context) (string, error) {
		switch calls.Add(1) {
		case 1:
			return "", io.EOF
		case 2:
			return "old", nil
		}
		return "new", nil
	}))))
	stale := WithTokenFunc(func(context.Context) (string, error) { return "old", nil })
	equal(t, await(t, acquireLater(background, s.client(stale))).err.(*Error).Code, "unauthenticated")
}

func TestAGroupIsLostWithOneLock(t *testing.T) {
	t.Parallel()
	s := newService(t)
	group, err := s.client().AcquireAll(background, []string{"\uff01", "😀"})
	is(t, err, nil)
	first := s.next("acquire")
	equal(t, first.Name, "😀")
	equal(t, group.Locks()[1].Name(), "😀")
	first.push(first.forcing())
	await(t, group.Context().Done())
	equal(t, context.Cause(group.Context()), ErrLockLost)
	is(t, group.Release(background), ErrLockLost)
}

func TestWatchesOfOneNameShareTheSubscription(t *testing.T) {
	t.Parallel()
	s := newService(t, "get")
	client := s.client()
	change := func(revision int) fields { return fields{"event": "changed", "name": "a", "revision": revision} }
	other := client.startWatch("a")
	r := s.next("watch")
	r.push(change(5))
	equal(t, await(t, other.newest).Revision, 5)
	next, stop := iter.Pull2(client.Watch(background, "a"))
	go func() { (<-s.requests["get"]).grant(fields{"revision": 5, "queueLength": 1}) }()
	state, _, _ := next()
	equal(t, state.QueueLength, 1)
	equal(t, len(other.newest), 0)
	client.stopWatch(other)
	r.push(change(6), change(4))
	mustLock(t, acquireLater(background, client))
	state, _, _ = next()
	equal(t, state.Revision, 6)
	equal(t, len(s.requests["watch"])+len(s.requests["unwatch"]), 0)
	stop()
	equal(t, s.next("unwatch").Name, "a")
}

func TestCancellationsThatCrossGrantsLeaveNothingHeld(t *testing.T) {
	t.Parallel()
	s := newService(t)
	client := s.client()
	mustLock(t, acquireLater(background, client)).Release(background)
	var callers sync.WaitGroup
	for i := range 500 {
		callers.Go(func() {
			ctx, cancel := context.WithTimeout(background, time.Duration(i)*50*time.Microsecond)
			defer cancel()
			if lock, err := client.Acquire(ctx, "a"); err == nil {
				lock.Release(background)
			}
		})
	}
	callers.Wait()
	mustLock(t, acquireLater(background, client)).Release(background)
	equal(t, len(s.requests["release"]), len(s.requests["acquire"]))
}

// It is not parallel, because it looks at all goroutines.
func TestNoGoroutineOutlivesClose(t *testing.T) {
	s, hanging := newService(t, "release"), newService(t)
	hanging.intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		<-r.Context().Done()
		return true
	})
	holding, connecting := s.client(), hanging.client()
	lock := mustLock(t, acquireLater(background, holding))
	waiting := acquireLater(background, connecting, Wait(Forever))
	holding.Shutdown(ReleaseLocks())
	connecting.Close()
	equal(t, context.Cause(lock.Context()), ErrLockLost)
	is(t, await(t, waiting).err, ErrClosed)
	// A goroutine that has told Close of its end, or one of net/http, may take a moment to exit.
	buffer := make([]byte, 1<<20)
	for giveUpAt := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		stacks := string(buffer[:runtime.Stack(buffer, true)])
		if !strings.Contains(stacks, "(*connection)") && !strings.Contains(stacks, "persistConn") {
			return
		}
		if time.Now().After(giveUpAt) {
			t.Fatal(stacks)
		}
	}
}
