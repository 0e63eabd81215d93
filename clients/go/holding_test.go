package holdfast

import (
	"context"
	"testing"
	"time"
)

func later(action func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- action() }()
	return result
}

func TestAnOlderRenewalCannotUndoAShorterTTL(t *testing.T) {
	t.Parallel()
	s := newService(t, "renew")
	lock := mustLock(t, acquireLater(background, s.client(), TTL(time.Hour)))
	s.next("acquire").socket.CloseNow()
	automatic := s.next("renew")
	renewing := later(func() error { return lock.Renew(background, TTL(time.Minute)) })
	r := s.next("renew")
	r.push(r.granting(nil), automatic.granting(fields{"expiresInMs": 3_600_000}))
	is(t, await(t, renewing), nil)
	equal(t, lock.Remaining() < time.Minute, true)
}

func TestACancelledRenewalLeavesItsTTLPending(t *testing.T) {
	t.Parallel()
	s := newService(t, "renew")
	lock := mustLock(t, acquireLater(background, s.client(), TTL(time.Hour)))
	ctx, cancel := context.WithCancel(background)
	first := later(func() error { return lock.Renew(ctx, TTL(time.Minute)) })
	s.next("renew")
	second := later(func() error { return lock.Renew(background, TTL(time.Hour)) })
	cancel()
	is(t, await(t, first), context.Canceled)
	s.next("renew").grant(nil)
	is(t, await(t, second), nil)
	equal(t, lock.Remaining() < time.Minute, true)
}

func TestTheHoldersRenewalsDoNotHoldUpTheAutomaticOnes(t *testing.T) {
	for _, fate := range []string{"rejected", "cancelled", "ignored"} {
		t.Run(fate, func(t *testing.T) {
			t.Parallel()
			s := newService(t, "renew")
			lock := mustLock(t, acquireLater(background, s.client(), TTL(6*time.Second)))
			timeout := patience
			if fate == "cancelled" {
				timeout = 10 * time.Millisecond
			}
			go func() {
				for lock.Err() == nil {
					ctx, cancel := context.WithTimeout(background, timeout)
					_ = lock.Renew(ctx, Metadata(fields{"step": 2}))
					cancel()
				}
			}()
			r := s.next("renew")
			for ; len(r.Metadata) > 0; r = s.next("renew") {
				if fate == "rejected" {
					r.reject(403, "forbidden")
				}
			}
			// By now, another change has been sent or is still open.
			time.Sleep(50 * time.Millisecond)
			r.grant(nil)
			for lock.Remaining() < 6*time.Second {
				is(t, lock.Err(), nil)
				time.Sleep(time.Millisecond)
			}
		})
	}
}

func TestAnOpenChangeLimitsAnAutomaticRenewal(t *testing.T) {
	t.Parallel()
	s := newService(t, "renew")
	client := s.client()
	lock := mustLock(t, acquireLater(background, client, TTL(time.Hour)))
	later(func() error { return lock.Renew(background, TTL(time.Minute)) })
	// A new link resends the change, and then renews all locks.
	s.next("renew").socket.CloseNow()
	equal(t, s.next("renew").TTLMs, 60_000)
	s.next("renew").grant(fields{"expiresInMs": 3_600_000})
	mustLock(t, acquireLater(background, client))
	is(t, lock.Err(), nil)
	equal(t, lock.Remaining() < time.Minute, true)
}

func TestOptionsWithoutAnEffectAreRejected(t *testing.T) {
	t.Parallel()
	client := newService(t).client(WithDefaults(MaxHold(time.Hour)))
	is(t, mustLock(t, acquireLater(background, client)).Renew(background, MaxHold(0)), ErrBadRequest)
	_, err := client.Session(background, MaxHold(0))
	is(t, err, ErrBadRequest)
	session, _ := client.Session(background)
	_, err = session.Acquire(background, "a", MaxHold(0))
	is(t, err, ErrBadRequest)
	_, err = session.Acquire(background, "a")
	is(t, err, nil)
}

func TestACancelledCampaignHoldsItsTermUntilTheLeaderHasStopped(t *testing.T) {
	t.Parallel()
	s := newService(t)
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	var last error
	for leadership, err := range s.client().Campaign(ctx, "a") {
		if last = err; err == nil {
			cancel()
			await(t, leadership.Context().Done())
			is(t, leadership.Err(), nil)
		}
	}
	is(t, last, context.Canceled)
	equal(t, s.next("release").LockToken, s.next("acquire").LockToken)
}
