package holdfast

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

func TestAScheduleVisitsExactlyTheLocksThatAreDue(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	now := time.Now()
	s := schedule{readAt: now}
	locks := make([]Lock, 50)
	model := map[*Lock]time.Time{}
	for range 10_000 {
		switch l := &locks[random.IntN(len(locks))]; random.IntN(5) {
		case 0:
			s.remove(&l.expiry)
			delete(model, l)
		case 1:
			now = now.Add(millis(random.Int64N(100)))
			// As if the wall clock had been set forward and back.
			s.elapsed += millis(random.Int64N(20))
			next := s.run(now, func(due *Lock) {
				at, isScheduled := model[due]
				equal(t, isScheduled && !at.After(now), true)
				delete(model, due)
			})
			for _, at := range model {
				equal(t, next > 0 && next <= at.Sub(now), true)
			}
		default:
			l.expiry.lock, model[l] = l, now.Add(millis(random.Int64N(1_000)))
			s.set(&l.expiry, model[l])
		}
	}
}

func TestTheLocksOfASessionLeaveTheScheduleAndAreAllVerifiedIfTooManyWereForced(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire", "session.keepalive", "verify")
	go func() {
		for range 2 * verifiesMax {
			(<-s.requests["acquire"]).grant(fields{"expiresInMs": time.Hour.Milliseconds()})
		}
	}()
	client := s.client()
	session, err := client.Session(background, TTL(time.Hour))
	is(t, err, nil)
	var lock *Lock
	for i := range 2 * verifiesMax {
		lock, err = session.Acquire(background, fmt.Sprint(i))
		is(t, err, nil)
	}
	s.next("session.open").socket.CloseNow()
	verified := map[string]bool{}
	s.next("session.keepalive").grant(fields{"forced": []int{allForced}})
	for range 2 * verifiesMax {
		equal(t, len(s.requests["verify"]) <= verifiesMax, true)
		r := s.next("verify")
		r.grant(fields{"current": true})
		verified[r.Name] = true
	}
	equal(t, len(verified), 2*verifiesMax)

	client.conn.mu.Lock()
	defer client.conn.mu.Unlock()
	equal(t, len(client.expiries.entries), 1)
	// After a sleep, only the wall clock shows that an hour has passed.
	equal(t, client.tick(time.Now().Round(0).Add(time.Hour)), Forever)
	equal(t, lock.ctx.Err() != nil, true)
}
