package holdfast

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unicode/utf16"
)

// Group is several locks that are held together.
type Group struct {
	locks  []*Lock
	ctx    context.Context
	cancel context.CancelCauseFunc

	// These are guarded by the connection's mutex. They spare a check from visiting every lock.
	byMonotonic, byWall minHeap[*entry] // the locks with a deadline of their own, by either clock
	follower            *Lock           // any lock that has its session's deadline
	firstEnded          int             // an index of locks, or their number
}

// groupMember tells a group about one of its locks.
type groupMember struct {
	group           *Group
	index           int
	monotonic, wall entry
}

// AcquireAll acquires all locks or none, without deadlocks. Free locks take two round trips, and of callers
// whose groups overlap, one succeeds. [Wait] is the total time.
func (c *Client) AcquireAll(ctx context.Context, names []string, options ...AcquireOption) (*Group, error) {
	p, err := c.conn.defaults.resolve(options)
	if err != nil {
		return nil, err
	}
	sorted, err := sortNames(names)
	if err != nil {
		return nil, err
	}
	if c.conn.observer != nil {
		return c.observeGroup(ctx, names, sorted, p)
	}
	return c.acquireGroup(ctx, names, sorted, p)
}

func (c *Client) acquireGroup(ctx context.Context, names, sorted []string, p params) (_ *Group, err error) {
	c.openGroups.Add(1)
	defer c.openGroups.Add(-1)
	g := &groupAcquiring{client: c, params: p, names: sorted, locks: make([]*Lock, len(names))}
	if p.wait > 0 {
		err = g.inOrder(ctx)
	} else {
		err = g.atOnce(ctx)
	}
	// One lock may have been lost during the wait for another.
	byName := make(map[string]*Lock, len(names))
	for i := 0; err == nil && i < len(names); i++ {
		byName[sorted[i]], err = g.locks[i], g.locks[i].err()
	}
	if err != nil {
		// During an outage, waiting for the releases would cost a second timeout.
		if results := g.release(0, len(names)); !isOutage(err) {
			// The error that matters is that of the acquire.
			_ = awaitRelease(ctx, results...)
		}
		return nil, err
	}
	for i, name := range names {
		g.locks[i] = byName[name]
	}
	return c.newGroup(ctx, g.locks), nil
}

// sortNames uses JavaScript's order of strings, as all clients do, so no two callers wait for each other.
func sortNames(names []string) ([]string, error) {
	keys := make(map[string][]uint16, len(names))
	for _, name := range names {
		if err := checkName(name); err != nil {
			return nil, err
		}
		keys[name] = utf16.Encode([]rune(name))
	}
	if len(names) == 0 || len(keys) < len(names) {
		return nil, badRequest("AcquireAll needs at least one name, and none twice")
	}
	return slices.SortedFunc(slices.Values(names), func(a, b string) int { return slices.Compare(keys[a], keys[b]) }), nil
}

func (c *Client) newGroup(ctx context.Context, locks []*Lock) *Group {
	g := &Group{locks: locks, firstEnded: len(locks)}
	g.ctx, g.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	for i, lock := range locks {
		lock.inGroup = &groupMember{g, i, entry{lock: lock}, entry{lock: lock}}
		lock.inGroup.update()
	}
	return g
}

// update follows each change of the lock's deadline, and its end. It needs the mutex, and m may be nil.
func (m *groupMember) update() {
	if m == nil {
		return
	}
	switch g, l := m.group, m.group.locks[m.index]; {
	case l.ended != "":
		g.firstEnded = min(g.firstEnded, m.index)
		g.cancel(context.Cause(l.ctx))
	case l.followsSession:
		g.follower = l
		g.byMonotonic.remove(&m.monotonic)
		g.byWall.remove(&m.wall)
	default:
		g.byMonotonic.set(&m.monotonic, rankOf(l.deadline))
		g.byWall.set(&m.wall, rankOf(l.deadline.Round(0)))
	}
}

// check returns the time left, or the first lock that has ended.
func (g *Group) check() (time.Duration, *Lock) {
	conn := g.locks[0].client.conn
	conn.mu.Lock()
	defer conn.mu.Unlock()
	now, left := time.Now(), Forever
	if g.follower != nil {
		left = g.follower.check(now)
	}
	if len(g.byWall) > 0 {
		left = min(left, g.byMonotonic[0].lock.check(now), g.byWall[0].lock.check(now))
	}
	if g.firstEnded < len(g.locks) {
		return 0, g.locks[g.firstEnded]
	}
	return left, nil
}

// Locks returns the locks in the order in which they were named.
func (g *Group) Locks() []*Lock { return slices.Clone(g.locks) }

// Format keeps lock tokens out of logs, whatever the verb.
func (g *Group) Format(f fmt.State, _ rune) {
	fmt.Fprint(f, g.locks)
}

// Context is like [Lock.Context]. It is cancelled as soon as one of the locks ends.
func (g *Group) Context() context.Context {
	return checkedContext{g.ctx, g.Remaining}
}

// Remaining returns the smallest [Lock.Remaining].
func (g *Group) Remaining() time.Duration {
	left, _ := g.check()
	return left
}

// Err returns the first [Lock.Err] that is not nil.
func (g *Group) Err() error {
	if _, ended := g.check(); ended != nil {
		return ended.err()
	}
	return nil
}

// Release releases all locks like [Lock.Release], and returns the first error.
func (g *Group) Release(ctx context.Context) error {
	defer g.reportEnds()
	return awaitRelease(ctx, g.beginRelease(0)...)
}

// Keep keeps all locks like [Lock.Keep], and returns the first error.
func (g *Group) Keep(ctx context.Context, keep time.Duration) error {
	if err := g.locks[0].checkKeep(keep); err != nil {
		return err
	}
	defer g.reportEnds()
	return awaitRelease(ctx, g.beginRelease(keep)...)
}

func (g *Group) reportEnds() {
	for _, lock := range g.locks {
		lock.reportEnd()
	}
}

func (g *Group) beginRelease(keep time.Duration) []<-chan *Error {
	// A lock that has expired unnoticed must be the cause of the cancellation, not the first release.
	g.Remaining()
	results := make([]<-chan *Error, len(g.locks))
	for i, lock := range g.locks {
		results[i] = lock.beginRelease(keep)
	}
	return results
}
