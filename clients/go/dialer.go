package holdfast

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// backoff returns a random pause, so that clients that lost their server together don't return together.
func backoff(tries int) time.Duration {
	return rand.N(min(backoffMax, backoffMin<<min(tries, 16)))
}

// dialer is one search for a server. Each round tries all URLs at once, and the first server that
// responds is used. While none does, the pause between rounds grows. Attempts of earlier rounds stay
// open, because a slow network may still complete them.
type dialer struct {
	conn *connection
	// avoided is the URL of a server that drains or can't reach the locks.
	avoided string

	attempts      []*attempt // the open ones, the oldest first
	finished      chan *attempt
	keyRejectedAt time.Time
}

type attempt struct {
	url    string
	cancel context.CancelFunc
	link   *link
	err    *Error
}

// find tries until it has a link, every server has rejected the client for good, or ctx ends.
func (d *dialer) find(ctx context.Context) (*link, *Error) {
	d.finished = make(chan *attempt)
	for ctx.Err() == nil {
		pause, roundMax := d.conn.nextRound()
		if found := d.first(ctx, pause, nil); found != nil {
			return found, nil
		}
		var round []*attempt
		for _, url := range d.conn.urls {
			round = append(round, d.begin(ctx, url))
		}
		if found := d.first(ctx, roundMax, round); found != nil {
			return found, nil
		}
		if !slices.ContainsFunc(round, d.hasFailed) {
			d.conn.dialFailed(ctx, unavailable("no response from %s", strings.Join(d.conn.urls, ", ")))
		}
		hasHope := func(a *attempt) bool { return !d.hasFailed(a) || a.err.Retryable }
		if !slices.ContainsFunc(round, hasHope) && !d.mayGetNewKey(round[0].err) {
			return nil, round[0].err
		}
	}
	return nil, nil
}

func (d *dialer) begin(ctx context.Context, url string) *attempt {
	earlier := slices.DeleteFunc(slices.Clone(d.attempts), func(a *attempt) bool { return a.url != url })
	if len(earlier) >= attemptsMax {
		// The oldest attempt gets all the time there is, so the second oldest is given up.
		earlier[1].cancel()
	}
	limited, cancel := context.WithTimeout(ctx, d.conn.patience())
	a := &attempt{url: url, cancel: cancel}
	d.attempts = append(d.attempts, a)
	d.conn.spawn(func() {
		defer cancel()
		if url == d.avoided {
			sleep(limited, headStart)
		}
		a.link, a.err = openLink(limited, d.conn.settings, url)
		select {
		case d.finished <- a:
		case <-ctx.Done():
			if a.link != nil {
				a.link.socket.CloseNow()
			}
		}
	})
	return a
}

// first waits for a link until the time is over, or until all attempts of the round have failed.
func (d *dialer) first(ctx context.Context, limit time.Duration, round []*attempt) *link {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for round == nil || slices.ContainsFunc(round, func(a *attempt) bool { return !d.hasFailed(a) }) {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			return nil
		case a := <-d.finished:
			if a.link != nil {
				return a.link
			}
			d.attempts = slices.DeleteFunc(d.attempts, func(other *attempt) bool { return other == a })
			d.conn.dialFailed(ctx, a.err)
		}
	}
	return nil
}

func (d *dialer) hasFailed(a *attempt) bool {
	return !slices.Contains(d.attempts, a)
}

func (d *dialer) mayGetNewKey(rejection *Error) bool {
	if rejection.Code != "unauthenticated" || !d.conn.keyCanChange {
		return false
	}
	if d.keyRejectedAt.IsZero() {
		// Even the first token may have expired on its way.
		d.keyRejectedAt = time.Now()
		return true
	}
	return d.conn.wasAccepted.Load() && time.Since(d.keyRejectedAt) < newTokenTime
}

func sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}
