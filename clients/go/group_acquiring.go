package holdfast

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"
)

// groupAcquiring acquires the locks of a group: one lead alone, and then the others in batches that don't wait.
// The first name that is rejected becomes the next lead. docs/internals/clients.md explains why.
type groupAcquiring struct {
	client *Client
	params params
	names  []string // sorted
	locks  []*Lock  // by the index of their names; nil: missing
}

// inOrder gathers with a wait. While it waits for a lock, it holds only those that sort before it.
func (g *groupAcquiring) inOrder(ctx context.Context) error {
	waitUntil := time.Now().Add(g.params.wait)
	for next, size := 0, len(g.names); next < len(g.names); {
		if err := g.lead(ctx, next, max(time.Millisecond, time.Until(waitUntil))); err != nil {
			return err
		}
		// A single missing name is simply the next lead.
		for next++; next < len(g.names)-1; size *= 2 {
			first, end := next, min(next+size, len(g.names))
			rejections, err := g.batch(ctx, first, end)
			if err != nil {
				return err
			}
			if next = g.firstMissing(next); next == end {
				continue
			}
			// Whether a wait outlasts a rejection is for the lead to find out, but an outage must not
			// cost one timeout after another.
			rejection := rejections[next]
			hasTimedOut := isOutage(rejection) || (next == first && isThrottled(rejection.Code))
			if hasTimedOut && time.Now().After(waitUntil) {
				return rejection
			}
			if err := awaitRelease(ctx, g.release(next, end)...); isOutage(err) && time.Now().After(waitUntil) {
				return err
			}
			// Larger batches would use up the capacity that the program's other calls need.
			if size = groupBatchMin; isThrottled(rejection.Code) {
				size = 2
			}
			break
		}
	}
	return nil
}

// atOnce gathers without a wait. It gives up on a lock that it finds held while it holds nothing itself,
// so overlapping groups don't all fail.
func (g *groupAcquiring) atOnce(ctx context.Context) error {
	giveUpAt := time.Now().Add(g.client.conn.timeout)
	for lead, conflicts := 0, 1; ; conflicts++ {
		err := g.lead(ctx, lead, 0)
		if err != nil {
			return err
		}
		lead, err = g.others(ctx)
		if !errors.Is(err, ErrLockHeld) || conflicts == groupConflictsMax {
			return err
		}
		// A lock that was lost needs no release, but one that may still be held would block the next try.
		if failure := awaitRelease(ctx, g.release(0, len(g.names))...); failure != nil && !errors.Is(failure, ErrLockLost) {
			return err
		}
		if conflicts > 1 {
			sleep(ctx, min(time.Until(giveUpAt), rand.N(min(groupPauseMin<<(conflicts-2), groupPauseMax))))
		}
		if !time.Now().Before(giveUpAt) {
			return err
		}
	}
}

// others acquires all missing locks, or returns the first rejection and its index. Throttling only makes
// the batches smaller.
func (g *groupAcquiring) others(ctx context.Context) (int, error) {
	for next, size := g.firstMissing(0), len(g.names); next < len(g.names); next = g.firstMissing(next) {
		end := min(next+size, len(g.names))
		rejections, err := g.batch(ctx, next, end)
		if err != nil {
			return next, err
		}
		for i := next; i < end; i++ {
			if err := rejections[i]; err != nil && (i == next || !isThrottled(err.Code)) {
				return i, err
			}
		}
		if size *= 2; len(rejections) > 0 {
			size = 1
		}
	}
	return 0, nil
}

func (g *groupAcquiring) firstMissing(from int) int {
	for from < len(g.locks) && g.locks[from] != nil {
		from++
	}
	return from
}

func (g *groupAcquiring) lead(ctx context.Context, i int, wait time.Duration) (err error) {
	p := g.params
	p.wait = wait
	g.locks[i], err = g.client.claim(ctx, g.client.newAcquire(g.names[i], p))
	return err
}

// batch requests the missing locks of a range, and starts no more after a rejection. It returns the
// rejections by index, or the error of ctx. Only the first request is retried if it is throttled.
func (g *groupAcquiring) batch(ctx context.Context, first, end int) (map[int]*Error, error) {
	p, values, next := g.params, context.WithoutCancel(ctx), first
	p.wait = 0
	open, rejections := map[int]*acquiring{}, map[int]*Error{}
	var fill func(finish func(*Error))
	fill = func(finish func(*Error)) {
		// The bound gives each acquire its own timeout, however large the group is.
		for next = g.firstMissing(next); next < end && len(open) < unreadMax && len(rejections) == 0; {
			i, a := next, g.client.newAcquire(g.names[next], p)
			open[i], a.isPipelined, next = a, i > first, g.firstMissing(i+1)
			a.begin(g.client, values, func(err *Error) {
				if g.locks[i] = a.lock; err != nil {
					rejections[i] = err
				}
				delete(open, i)
				if len(open) == 0 && (next >= end || len(rejections) > 0) {
					finish(nil)
				} else {
					fill(finish)
				}
			})
		}
	}
	return rejections, g.client.await(ctx, fill, func() {
		// The last go first, so that none is sent only because an earlier one has made room.
		for i := next - 1; len(open) > 0; i-- {
			if a := open[i]; a != nil {
				a.cancel()
				delete(open, i)
			}
		}
	})
}

// release begins to release the locks of a range, and returns where the results will be.
func (g *groupAcquiring) release(first, end int) (results []<-chan *Error) {
	for i := first; i < end; i++ {
		if g.locks[i] != nil {
			results = append(results, g.locks[i].beginRelease(0))
			g.locks[i] = nil
		}
	}
	return results
}
