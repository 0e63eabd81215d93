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

// dialer is one search for a server. Each round tries all URLs at once, and one of the first servers
// to respond is chosen. While none does, the pause between rounds grows. Attempts of earlier rounds stay
// open, because a slow network may still complete them.
type dialer struct {
	conn *connection
	// If moveBelow is not 0, the search is one round for a server with fewer sockets, and may find none.
	moveBelow int

	attempts      []*attempt       // the open ones, the oldest first
	opened        map[string]*link // by URL: the links that wait for the choice
	hasChoice     bool             // the client may use one of them
	finished      chan *attempt
	keyRejectedAt time.Time
	// Whether the current round has found a process that may belong to the cluster.
	foundBusyServer bool
}

type attempt struct {
	url    string
	cancel context.CancelFunc
	link   *link
	err    *Error
}

// find tries until it has opened links, every server has rejected the client for good, or ctx ends.
func (d *dialer) find(ctx context.Context) (rejection *Error) {
	d.finished, d.opened = make(chan *attempt), map[string]*link{}
	for ctx.Err() == nil {
		pause, roundMax := time.Duration(0), silence
		if d.moveBelow == 0 {
			pause, roundMax = d.conn.nextRound()
		}
		if d.collect(ctx, pause, nil); len(d.opened) > 0 {
			return nil
		}
		d.foundBusyServer = false
		var round []*attempt
		// The attempts that begin first tend to open first, so the clients must not all begin with the same.
		for _, i := range rand.Perm(len(d.conn.urls)) {
			round = append(round, d.begin(ctx, d.conn.urls[i]))
		}
		if d.collect(ctx, roundMax, round); len(d.opened) > 0 || d.moveBelow > 0 {
			return nil
		}
		if !d.foundBusyServer {
			d.conn.clusterMissed(ctx)
		}
		if !slices.ContainsFunc(round, d.hasFailed) {
			d.conn.dialFailed(ctx, unavailable("no response from %s", strings.Join(d.conn.urls, ", ")))
		}
		hasHope := func(a *attempt) bool { return !d.hasFailed(a) || a.err == nil || a.err.Retryable }
		if !slices.ContainsFunc(round, hasHope) && !d.mayGetNewKey(round[0].err) {
			return round[0].err
		}
	}
	return nil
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

// collect waits until it is time to choose, the time is over, or all attempts of the round have failed.
func (d *dialer) collect(ctx context.Context, limit time.Duration, round []*attempt) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	defer d.dropDoubtful(ctx)
	for d.hasChoice || round == nil || slices.ContainsFunc(round, func(a *attempt) bool { return !d.hasFailed(a) }) {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
			return
		case a := <-d.finished:
			if choiceAt := d.record(ctx, a); d.hasChoice {
				timer.Reset(time.Until(choiceAt))
			}
		}
	}
}

// dropDoubtful closes links to an embedded cluster that the other URLs have not confirmed.
func (d *dialer) dropDoubtful(ctx context.Context) {
	if d.hasChoice || len(d.opened) == 0 {
		return
	}
	for _, l := range d.opened {
		l.socket.CloseNow()
	}
	clear(d.opened)
	d.conn.mu.Lock()
	defer d.conn.mu.Unlock()
	if doubt := d.conn.cluster.doubt; doubt != nil && ctx.Err() == nil {
		d.conn.report(doubt)
	}
}

// record takes the result of an attempt. If there is a choice, it returns when to choose.
func (d *dialer) record(ctx context.Context, a *attempt) (choiceAt time.Time) {
	c := d.conn
	d.attempts = slices.DeleteFunc(d.attempts, func(other *attempt) bool { return other == a })
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.link != nil {
		d.admit(a)
	} else if a.err.Retryable && a.err.Code != "unavailable" {
		// A process that is starting, stopping or not ready may belong to the client's cluster.
		d.foundBusyServer = true
		c.cluster.found()
	}
	d.hasChoice = len(d.opened) > 0 && c.cluster.acceptsAny(d.reports())
	if len(d.opened) == 0 {
		if ctx.Err() == nil && d.moveBelow == 0 {
			c.report(a.err)
		}
	} else if slices.ContainsFunc(d.attempts, func(a *attempt) bool { return d.opened[a.url] == nil }) {
		voters := 0
		if c.cluster.id == "" {
			voters = len(c.urls)
		}
		return d.candidates().choiceAt(voters)
	}
	return time.Now()
}

// admit makes the link of an attempt a candidate, or closes it. It needs the mutex.
func (d *dialer) admit(a *attempt) {
	if a.err = d.conn.cluster.mismatch(a.url, a.link.clusterReport); a.err != nil {
		d.conn.turn(a.url)
	} else if d.opened[a.url] == nil {
		d.opened[a.url] = a.link
		return
	}
	d.conn.spawn(func() { a.link.socket.CloseNow() })
}

func (d *dialer) reports() map[string]clusterReport {
	byURL := map[string]clusterReport{}
	for url, l := range d.opened {
		byURL[url] = l.clusterReport
	}
	return byURL
}

// candidates needs the mutex.
func (d *dialer) candidates() (all candidates) {
	for _, url := range d.conn.urls {
		leftAt := d.conn.leftAt[url]
		if url == d.conn.drainingURL {
			leftAt = time.Now()
		}
		if l := d.opened[url]; l != nil {
			all = append(all, candidate{l, leftAt})
		}
	}
	return all
}

// choose returns nil if no link of the client's cluster is open. It needs the mutex.
func (d *dialer) choose() *link {
	c, all := d.conn, d.candidates()
	c.cluster.decide(d.reports())
	all = slices.DeleteFunc(all, func(one candidate) bool { return c.cluster.mismatch(one.url, one.clusterReport) != nil })
	if len(all) == 0 {
		return nil
	}
	c.cluster.found()
	if d.moveBelow > 0 {
		return all.lightest(c.link.region, d.moveBelow)
	}
	if c.kept != nil {
		return all.choose(c.kept.url)
	}
	return all.choose("")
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
