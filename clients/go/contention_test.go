package holdfast

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// rig has a client whose link writes nothing. The test holds the mutex, so no timer runs, and
// responds to the calls itself.
type rig struct {
	*Client
	results map[*acquiring]*Error
}

func newRig(t *testing.T, sessions int) (*rig, []params) {
	client := newService(t).client(WithDefaults(TTL(time.Hour), Wait(time.Hour)))
	all := []params{client.conn.defaults}
	for range sessions {
		session, err := client.Session(background)
		is(t, err, nil)
		all = append(all, session.params)
	}
	client.conn.mu.Lock()
	t.Cleanup(client.conn.mu.Unlock)
	client.conn.link = &link{socket: client.conn.link.socket, close: func() {}}
	return &rig{client, map[*acquiring]*Error{}}, all
}

func (r *rig) begin(name string, t params) *acquiring {
	a := r.newAcquire(name, t)
	a.begin(r.Client, background, func(err *Error) {
		if _, hasEnded := r.results[a]; hasEnded {
			panic("a call has ended twice")
		}
		r.results[a] = err
	})
	return a
}

func (r *rig) respond(a *acquiring, m message) {
	m.ID = a.ID
	r.conn.received(&m)
	r.conn.ponged()
}

func (r *rig) isOpen(a *acquiring) bool { return r.conn.open[a.ID] != nil }

// inFlight returns the indexes of the acquires that await their first response.
func (r *rig) inFlight(acquires []*acquiring) (indexes []int) {
	for i, a := range acquires {
		if r.isOpen(a) && a.isInFlight {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (r *rig) endPauses() {
	for _, q := range r.queues {
		if q.timer != nil {
			q.timer.Stop()
			q.endPause()
		}
	}
}

var (
	grantResponse = message{Status: 201, TTLMs: 3_600_000, ExpiresInMs: 3_600_000}
	queuedEvent   = message{Event: "queued"}
	fullResponse  = message{Status: 429, Code: "queue_full", RetryAfterMs: 250}
)

func TestALongQueueIsSentInRoundsThatDouble(t *testing.T) {
	t.Parallel()
	r, params := newRig(t, 1)
	waits := []*acquiring{r.begin("a", params[0]), r.begin("a", params[0])}
	r.respond(waits[1], fullResponse)
	r.respond(waits[0], fullResponse)
	for range 6 {
		waits = append(waits, r.begin("a", params[0]))
	}
	round := func(want string, response message) {
		t.Helper()
		sent := r.inFlight(waits)
		equal(t, fmt.Sprint(sent), want)
		for _, i := range sent {
			r.respond(waits[i], response)
		}
	}
	for _, pause := range []int64{10, 20, 40, 80, 160, 250, 250} {
		equal(t, r.queues["a"].pause, millis(pause))
		r.endPauses()
		round("[0]", fullResponse)
	}
	r.endPauses()
	round("[0]", queuedEvent)
	round("[1 2]", grantResponse)
	round("[3 4 5 6]", fullResponse)
	round("[]", fullResponse)
	equal(t, r.queues["a"].pause, queuePauseMin)
	waits[3].cancel()
	r.endPauses()
	round("[4]", fullResponse)
	r.conn.runTimers(time.Now().Add(time.Hour))
	equal(t, r.results[waits[7]].Code, "queue_full")
	equal(t, len(r.queues), 0)
}

func TestEveryParkedAcquireEndsOnceAndLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r, params := newRig(t, 6)
			acquires := r.actAtRandom(t, params, rand.New(rand.NewPCG(seed, 0)))
			if seed%3 == 0 {
				r.conn.beginClosing()
			}
			for before := -1; before < len(r.results); {
				before = len(r.results)
				r.endPauses()
				for _, a := range acquires {
					if r.isOpen(a) && !a.isParked {
						r.respond(a, grantResponse)
					}
				}
			}
			equal(t, len(r.results), len(acquires))
			equal(t, [2]int{len(r.queues), r.conn.agenda.waits}, [2]int{})
			equal(t, len(r.conn.agenda.timers), len(r.conn.open))
			for _, one := range params[1:] {
				equal(t, len(one.session.members.parked), 0)
			}
		})
	}
}

func (r *rig) actAtRandom(t *testing.T, params []params, random *rand.Rand) (acquires []*acquiring) {
	names := 1 + random.IntN(100)
	for range 1_500 {
		acquires = append(acquires, r.begin(fmt.Sprint(random.IntN(names)), params[random.IntN(len(params))]))
		switch a, action := acquires[random.IntN(len(acquires))], random.IntN(500); {
		case !r.isOpen(a):
		case action == 0 && a.session != nil:
			a.session.end("expired")
			equal(t, len(a.session.members.parked), 0)
		case action < 30:
			r.endPauses()
		case action < 100:
			a.end(closedError())
		case !a.isParked:
			r.respond(a, []message{grantResponse, queuedEvent, fullResponse}[action%3])
		}
	}
	return acquires
}

func acquireAllLater(ctx context.Context, client *Client, names ...string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := client.AcquireAll(ctx, names)
		result <- err
	}()
	return result
}

func TestAGroupGivesUpAfterTooManyConflicts(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire")
	result := acquireAllLater(background, s.client(), "a", "b")
	for i := range groupConflictsMax {
		lead := s.next("acquire")
		equal(t, lead.Name, []string{"a", "b"}[i%2])
		lead.grant(nil)
		s.next("acquire").reject(409, "lock_held")
		equal(t, s.next("release").LockToken, lead.LockToken)
	}
	is(t, await(t, result), ErrLockHeld)
}

func TestAThrottledGroupRetriesOneAcquireAtATime(t *testing.T) {
	t.Parallel()
	for code, status := range map[string]int{"rate_limited": 429, "overloaded": 503} {
		for _, wait := range []time.Duration{0, time.Hour} {
			s := newService(t, "acquire")
			client := s.client(WithDefaults(Wait(wait)))
			result := acquireAllLater(background, client, strings.Split("abcdefg", "")...)
			// Capital letters are rejected.
			for _, batch := range []string{"a", "bCDEFG", "C", "c", "de", "fg"} {
				var requests []received
				for _, name := range strings.ToLower(batch) {
					requests = append(requests, s.next("acquire"))
					equal(t, requests[len(requests)-1].Name, string(name))
				}
				_, err := client.Get(background, "other")
				is(t, err, nil)
				equal(t, len(s.requests["acquire"]), 0)
				for i, r := range requests {
					if r.Name == batch[i:i+1] {
						r.grant(nil)
					} else {
						r.reject(status, code)
					}
				}
			}
			is(t, await(t, result), nil)
			equal(t, len(s.requests["release"]), 0)
		}
	}
}

func TestAGroupGetsNoSecondTimeoutAfterItsWait(t *testing.T) {
	t.Parallel()
	for code, manual := range map[string]string{"shard_unavailable": "release", "overloaded": ""} {
		s := newService(t, "acquire", manual)
		client := s.client(WithDefaults(Wait(time.Millisecond)), WithTimeout(2*patience))
		result := acquireAllLater(background, client, "a", "b", "c")
		s.next("acquire").grant(nil)
		time.Sleep(2 * time.Millisecond)
		for range 2 {
			// The pause is too long for a retry.
			s.next("acquire").grant(fields{"status": 503, "code": code, "retryAfterMs": 1_000_000})
		}
		equal(t, await(t, result).(*Error).Code, code)
	}
}

func TestACancelledGroupReleasesItsOpenAcquires(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire")
	ctx, cancel := context.WithCancel(background)
	result := acquireAllLater(ctx, s.client(), "a", "b", "c")
	s.next("acquire").grant(nil)
	s.next("acquire").grant(nil)
	s.next("acquire")
	cancel()
	is(t, await(t, result), context.Canceled)
	for released := map[string]bool{}; len(released) < 3; {
		released[s.next("release").Name] = true
	}
}

func TestAGroupHasTheEarliestDeadlineOfItsLocks(t *testing.T) {
	t.Parallel()
	client := newService(t).client()
	group, err := client.AcquireAll(background, []string{"a", "b", "c"}, TTL(time.Hour))
	is(t, err, nil)
	ctx, lock := group.Context(), group.Locks()[1]
	is(t, lock.Renew(ctx, TTL(time.Minute)), nil)
	equal(t, group.Remaining() < time.Minute, true)
	is(t, lock.Renew(ctx, TTL(2*time.Hour)), nil)
	equal(t, group.Remaining() > time.Minute && group.Remaining() < time.Hour, true)
	// As after a pause of the process, the timer has not run yet.
	client.conn.mu.Lock()
	lock.deadline = time.Now()
	lock.inGroup.update()
	client.conn.mu.Unlock()
	is(t, ctx.Err(), context.Canceled)
	equal(t, context.Cause(ctx), ErrLockLost)
	equal(t, group.Err().Error(), lock.Err().Error())
}
