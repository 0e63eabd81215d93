package holdfast

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// call is one request, with its retries.
type call struct {
	request
	giveUpAt  time.Time
	waitUntil time.Time // zero: it does not wait
	isFinal   bool      // a closing client still sends it
	// done gets the final response, which may have an error code, or why there is none.
	// It is called with the connection's mutex held.
	done        func(*message, *Error)
	queued      func() // if set, it is told that the wait is in the service's queue
	isPipelined bool   // it is not retried if it is throttled, because its group slows down instead
	isEarly     bool   // a release that asks for an interim response, until it has had one

	// staysOpen is called after done if that got the success of a renewal's older copy. The newest copy may
	// still find the claim gone, and makes the service send the claim's events to the new link.
	staysOpen func(*call) bool

	// A parked call times out and closes like any other, but is not sent. At resendAt, wake is called instead.
	isParked bool
	wake     func()

	firstID     uint64 // of the first copy, which orders the calls
	sentAt      time.Time
	firstSentAt time.Time
	// If it was sent more than once, an earlier copy may have taken effect.
	sends     int
	retries   int
	resendAt  time.Time // zero: never
	rejection *Error    // the last response that caused a retry

	isInFlight bool          // the last copy has had no response or event
	sentAtTick time.Duration // the connection's tickTime

	timer, overdue, halfway, finishing, delay callEntry // in the agenda
}

// listener is the part of the client that keeps locks and watches. It is called with the mutex held.
type listener interface {
	linked()
	// startedOver says that the client has given up its cluster, and with it all locks.
	startedOver()
	// event gets the messages that belong to no call.
	event(*message)
	// lateEvent gets the messages of a replaced link.
	lateEvent(*message)
	// tick returns the time until the first held lock ends, or Forever.
	tick(now time.Time) time.Duration
}

// connection has the open calls of a client, and its link to a server. A new link sends all open
// calls again, in order and with the same tokens, so nothing takes effect twice. A forced release has no
// token, so it fails with "outcome_unknown" instead.
//
//	idle ─► dialing ─► linked ─► dialing              the link broke
//	           │          └────► linked and dialing   the server is silent, drains, can't serve or asks for a move
//	           └─► idle, and every open call fails    every server rejects the client
//	any ─► closing: only releases and renewals go on ─► closed
//
// Its methods need mu, unless they lock it themselves.
type connection struct {
	*settings
	listener    listener
	ctx         context.Context // ends when the client is closed
	stop        context.CancelFunc
	goroutines  sync.WaitGroup
	wasAccepted atomic.Bool

	// mu also guards the client's locks and watches.
	mu      sync.Mutex
	open    map[uint64]*call
	agenda  agenda
	early   earlyReleases
	lastID  uint64
	unread  int      // acquires and reads that the server may not have read yet
	backlog []uint64 // the ids of those that wait to be sent

	link       *link
	linkedAt   time.Time
	cancelDial context.CancelFunc // nil: it is not dialing
	tries      int                // rounds of attempts since a server last worked
	trouble    *Error             // why no server can be reached; nil while a link works
	reasons    map[string]bool    // the troubles of this outage that have been logged
	quiet      time.Duration      // without a message; a pause of this process does not count
	stalled    *call              // a wait or watch that the server has yet to accept, or nil
	stalledFor time.Duration
	cluster    cluster

	leftAt       map[string]time.Time // by URL: when the client left a server that could not serve
	lastLeftAt   time.Time
	rejectedAt   [2]time.Time // the last two times that it left one for a rejection, oldest first
	searchUntil  time.Time    // zero unless it dials although the link responds
	drainingURL  string       // the last choice of this search only, so that a rolling restart crowds no server
	leavingFor   *call        // the call that the server could not serve
	kept         *link        // it stays in use if its server is among the nearest
	delayMoves   int          // how many servers in a row were left for a delayed call
	delayedAt    time.Time    // when the last one was
	overloadedAt time.Time
	slowest      time.Duration // the longest time that a recent successful renewal took
	slowUntil    time.Time     // until when that counts
	moveBelow    int           // 0 unless the server has asked for this search

	isTicking    bool
	tickTime     time.Duration // the sum of all ticks, which leaves out pauses of this process
	idleAt       time.Time
	hangUp       *time.Timer // set while the ticks rest
	lockTimeLeft time.Duration
	isClosing    bool
}

// spawn starts a goroutine that Close waits for.
func (c *connection) spawn(run func()) {
	c.goroutines.Go(func() {
		run()
	})
}

// after calls run with the mutex held, more punctually than a tick.
func (c *connection) after(delay time.Duration, run func()) *time.Timer {
	return time.AfterFunc(delay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		run()
	})
}

// ---- calls

func (c *connection) submit(k *call, pause time.Duration) {
	if c.ctx.Err() != nil || (c.isClosing && !k.isFinal) {
		k.done(nil, closedError())
		return
	}
	if pause > 0 {
		c.register(k)
		c.resendLater(k, pause)
	} else {
		c.send(k)
	}
	c.startTicks()
}

// park keeps a call open without sending it. Unless until is zero, wake must then send, park or end it.
func (c *connection) park(k *call, until time.Time, wake func()) {
	c.register(k)
	k.isParked, k.resendAt, k.wake = true, until, wake
	c.agenda.update(k)
	c.startTicks()
}

func (c *connection) resendLater(k *call, pause time.Duration) {
	k.resendAt = time.Now().Add(pause)
	c.agenda.update(k)
}

func (c *connection) startTicks() {
	if !c.isTicking {
		c.isTicking, c.idleAt = true, time.Now().Add(linger)
		c.stopHangUp()
		c.spawn(c.runTicks)
	}
}

// send gives each copy a new id, so a response is never taken for that of a later copy.
func (c *connection) send(k *call) {
	if k.mayHaveForced() {
		c.finish(k, nil, unavailable("its connection was replaced"))
		return
	}
	c.register(k)
	defer c.agenda.update(k)
	if c.link == nil {
		c.dial()
		return
	}
	if !c.admits(k) {
		return
	}
	k.sentAt, k.isInFlight, k.sentAtTick = time.Now(), true, c.tickTime
	if k.sends++; k.sends == 1 {
		k.firstSentAt = k.sentAt
	}
	k.WaitMs, k.Early = 0, k.isEarly && c.link.hasEarlyRelease
	if k.waitUntil.After(k.sentAt) {
		wait := min(k.waitUntil.Sub(k.sentAt), waitMax)
		k.WaitMs = (wait + time.Millisecond - 1).Milliseconds()
		if wait > c.continueAfter {
			k.resendAt = k.sentAt.Add(c.continueAfter)
		}
	}
	c.link.send(k.request)
}

func (c *connection) register(k *call) {
	c.forget(k)
	c.lastID++
	k.ID, k.resendAt, k.isParked = c.lastID, time.Time{}, false
	k.firstID = cmp.Or(k.firstID, k.ID)
	c.open[k.ID] = k
	c.agenda.add(k)
}

// forget reports whether the call was open.
func (c *connection) forget(k *call) bool {
	_, wasOpen := c.open[k.ID]
	if wasOpen {
		delete(c.open, k.ID)
		c.agenda.remove(k)
	}
	return wasOpen
}

func (c *connection) finish(k *call, response *message, err *Error) {
	if err != nil && k.mayHaveForced() {
		err = unknownOutcome(err)
	}
	if c.forget(k) {
		c.early.ended(k, c.lastID)
		k.done(response, err)
	}
}

// calls returns a copy, because calls come and go while their callers are told.
func (c *connection) calls() []*call {
	calls := make([]*call, 0, len(c.open))
	for _, id := range slices.Sorted(maps.Keys(c.open)) {
		calls = append(calls, c.open[id])
	}
	return calls
}

// abandon ends a claim, wait or session in the background.
func (c *connection) abandon(release request, retryFor time.Duration) {
	c.submit(&call{
		request:  release,
		isFinal:  true,
		giveUpAt: time.Now().Add(max(c.timeout, retryFor)),
		done: func(_ *message, err *Error) {
			if err != nil && c.ctx.Err() == nil {
				c.log.add(slog.LevelWarn, "a lock may stay held until its TTL ends", "lock", release.Name, "error", err)
			}
		},
	}, 0)
}

// notify sends a request that concerns only the current socket, and ignores the response.
func (c *connection) notify(r request) {
	if c.link != nil {
		c.lastID++
		r.ID = c.lastID
		c.link.send(r)
	}
}

// timeoutOf explains why the call has no result.
func (c *connection) timeoutOf(k *call) *Error {
	err := unavailable("no response came in time")
	if trouble := cmp.Or(c.cluster.doubt, c.trouble); trouble != nil {
		err.Message, err.cause = trouble.Message, trouble
	}
	if k.rejection != nil {
		err.Message += "; the last response was " + k.rejection.Message
		err.RequestID = k.rejection.RequestID
	}
	return err
}

func (c *connection) received(m *message) {
	switch k := c.open[m.ID]; {
	case k != nil:
		c.responded(k, m)
	case m.ID == ping.ID:
		c.ponged()
	case m.Event == "move":
		c.move(m.Below)
	case m.ID == 0:
		c.listener.event(m)
	}
}

func (c *connection) responded(k *call, m *message) {
	k.isInFlight = false
	if m.Code != "" {
		c.reconsider(k, m.Code)
	} else if k == c.leavingFor {
		c.stopDialing()
	}
	if m.Code == "" && k.isRenewal() {
		c.renewed(k, time.Now())
	}
	if m.Code == "" && c.cancelDial == nil {
		c.tries = 0
	}
	if k.isEarly && m.Event == "released" {
		c.returnEarly(k)
	} else if m.Event != "" || (k.Op == "watch" && (m.Code == "" || m.Code == "cancelled")) {
		// A wait is in the queue, or a watch is in place. A later watch of the name may have replaced it.
		k.retries, k.rejection = 0, nil
		c.agenda.update(k)
		if k.queued != nil {
			k.queued()
		}
	} else if k.Op == "force" && m.Code == "outcome_unknown" {
		c.finish(k, nil, unknownOutcome(errorOf(m)))
	} else if c.early.isDoubtful(k, m) {
		c.askAgain(k)
	} else if m.Code == "" || !c.retry(k, m) {
		c.finish(k, m, nil)
	}
}

// retry schedules another copy if the error concerns the server and not the call.
func (c *connection) retry(k *call, m *message) bool {
	// A wait is "cancelled" when a late copy from an earlier link replaces it.
	if (m.Status <= 502 && m.Code != "rate_limited" && m.Code != "cancelled") || k.yieldsTo(m) {
		return false
	}
	left := time.Until(k.giveUpAt)
	pause := min(left/3, backoff(k.retries))
	if !k.waitUntil.IsZero() {
		pause = min(pause, backoffWaitingMax)
	}
	pause += millis(m.RetryAfterMs) / 2
	if pause+tick >= left {
		return false
	}
	k.rejection = errorOf(m)
	c.resendLater(k, pause)
	k.retries++
	c.log.add(slog.LevelDebug, "retrying", "op", k.Op, "lock", k.Name, "error", k.rejection)
	return true
}

func (k *call) yieldsTo(m *message) bool {
	return k.isPipelined && isThrottled(m.Code)
}

// checkProgress exists because elections and watches retry for ever. It follows one of them at a time.
func (c *connection) checkProgress(elapsed time.Duration) {
	if !c.agenda.unconfirmed[c.stalled] {
		c.stalled, c.stalledFor = c.agenda.anyUnconfirmed(), 0
		return
	}
	before, limit := c.stalledFor, min(c.timeout, stallWarning)
	if c.stalledFor += elapsed; before < limit && limit <= c.stalledFor {
		c.log.add(slog.LevelWarn, "the service has not accepted a wait or watch, still trying",
			"lock", c.stalled.Name, "error", c.timeoutOf(c.stalled))
	}
}

// ---- the link

func (c *connection) dial() {
	if c.cancelDial != nil || c.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(c.ctx)
	c.cancelDial = cancel
	c.endAvoidance()
	d := &dialer{conn: c, moveBelow: c.moveBelow}
	c.spawn(func() {
		used := c.dialed(ctx, d, d.find(ctx))
		for _, l := range d.opened {
			if l != used {
				l.socket.CloseNow()
			}
		}
	})
}

// dialed returns the link that the connection has taken from the dialer, if any.
func (c *connection) dialed(ctx context.Context, d *dialer, rejection *Error) *link {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return nil
	}
	found := d.choose()
	isKept := found != nil && c.kept != nil && c.kept == c.link && found.url == c.kept.url && c.quiet < silence
	c.stopDialing()
	if isKept || (found == nil && d.moveBelow > 0) {
		return nil
	}
	if found == nil && rejection == nil {
		// All links that were found lead to another cluster, or to an older copy.
		c.dial()
		return nil
	}
	if c.link != nil {
		c.replace(c.link, found)
	}
	c.link, c.unread, c.backlog = found, 0, nil
	if found == nil {
		c.tries = 0
		for _, k := range c.calls() {
			c.finish(k, nil, rejection)
		}
		return nil
	}
	c.wasAccepted.Store(true)
	c.linkedAt, c.quiet, c.trouble = time.Now(), 0, nil
	ctx, found.close = context.WithCancel(c.ctx)
	c.spawn(func() { found.write(ctx) })
	c.spawn(func() { c.read(ctx, found) })
	for _, k := range c.calls() {
		if !k.isParked {
			c.send(k)
		}
	}
	c.listener.linked()
	return found
}

func (c *connection) stopDialing() {
	if c.cancelDial != nil {
		c.cancelDial()
	}
	c.cancelDial, c.searchUntil, c.leavingFor, c.kept = nil, time.Time{}, nil, nil
	c.drainingURL, c.moveBelow = "", 0
	c.cluster.pause()
}

// clusterMissed starts over if the client has found only other clusters for too long.
func (c *connection) clusterMissed(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil || !c.cluster.missed() {
		return
	}
	c.dropLink()
	c.listener.startedOver()
}

func (c *connection) leaveOlderCopy() {
	if c.link == nil {
		return
	}
	if err := c.cluster.mismatch(c.link.url, c.link.clusterReport); err != nil {
		c.disconnected(err)
	}
}

func (c *connection) dropLink() {
	if c.link != nil {
		c.link.close()
	}
	c.link, c.tries = nil, 0
}

// nextRound returns the pause before a round of attempts, and how long the round may take.
func (c *connection) nextRound() (pause, roundMax time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A lock is lost if its renewal is late, so the pauses shrink with its time.
	longest := max(retryMin, c.lockTimeLeft/3)
	if c.agenda.waits > 0 {
		longest = min(longest, backoffWaitingMax)
	}
	if c.tries > 0 {
		pause = min(longest, backoff(c.tries-1))
	}
	c.tries++
	return pause, min(longest, silence)
}

func (c *connection) dialFailed(ctx context.Context, err *Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() == nil {
		c.report(err)
	}
}

// localAddress differs in each attempt, as in "read tcp 10.0.0.1:51234->10.0.0.2:7420".
var localAddress = regexp.MustCompile(`\S+->`)

// report warns once of each reason in an outage.
func (c *connection) report(err *Error) {
	if c.trouble == nil || len(c.reasons) >= outageReasonsMax {
		c.reasons = map[string]bool{}
	}
	level, reason := slog.LevelWarn, localAddress.ReplaceAllString(err.Message, "")
	if c.reasons[reason] {
		level = slog.LevelDebug
	}
	c.log.add(level, "reconnecting", "error", err)
	c.trouble, c.reasons[reason] = err, true
}

func (c *connection) read(ctx context.Context, l *link) {
	defer l.close()
	for {
		messages, err := l.readFrame(ctx)
		c.mu.Lock()
		if l == c.link && err != nil {
			c.disconnected(brokenError(l.url, err))
		} else if l == c.link {
			if c.quiet >= silence && c.searchUntil.IsZero() {
				c.stopDialing()
			}
			c.quiet, c.trouble = 0, nil
			c.cluster.found()
			for _, m := range messages {
				c.received(m)
			}
		} else if err == nil {
			for _, m := range messages {
				c.receivedLate(l, m)
			}
		}
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (c *connection) disconnected(err *Error) {
	c.endMove()
	c.link.close()
	c.link = nil
	// A link that only carried waits may have worked for hours without a final response.
	if c.cancelDial == nil && (c.tries == 0 || time.Since(c.linkedAt) > backoffMax) {
		c.tries = 1
	}
	if c.isTicking {
		c.report(err)
		c.dial()
	}
}

// checkLink keeps a silent link until there is a new one, because its server may only be slow.
func (c *connection) checkLink(elapsed time.Duration) {
	before := c.quiet
	c.quiet += elapsed
	if before < pingAfter && pingAfter <= c.quiet {
		c.link.send(ping)
	}
	if c.quiet < silence {
		c.checkSearch()
	} else if c.quiet > silence+c.patience() {
		c.disconnected(unavailable("no response from %s", c.link.url))
	} else if c.cancelDial == nil {
		c.report(unavailable("no response from %s", c.link.url))
		c.dial()
	}
}

// ---- ticks, which run while there is something to do

func (c *connection) runTicks() {
	for delay, goesOn := tick, true; goesOn; {
		sleep(c.ctx, delay)
		delay, goesOn = c.tick(delay)
	}
}

func (c *connection) tick(elapsed time.Duration) (delay time.Duration, goesOn bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.lockTimeLeft = c.listener.tick(now)
	c.runTimers(now)
	c.tickTime += elapsed
	if len(c.open) > 0 || c.lockTimeLeft < Forever {
		c.idleAt = now.Add(linger)
		if c.link != nil {
			c.checkRenewals(now)
			c.checkDelays(now)
			c.checkProgress(elapsed)
			c.checkLink(elapsed)
		}
	} else if now.After(c.idleAt) || c.ctx.Err() != nil {
		c.stopDialing()
		c.isTicking, c.tries = false, 0
		c.hangUpLater()
		return 0, false
	}
	return max(0, min(tick, c.lockTimeLeft-time.Since(now))), true
}

// runTimers visits the calls that are due in the order in which they were sent, as a new link does.
func (c *connection) runTimers(now time.Time) {
	var ids []uint64
	for timers := &c.agenda.timers; timers.hasDue(rankOf(now)); timers.remove((*timers)[0]) {
		ids = append(ids, (*timers)[0].call.ID)
	}
	slices.Sort(ids)
	for _, id := range ids {
		switch k := c.open[id]; {
		case k == nil:
		case !now.Before(k.giveUpAt):
			c.finish(k, nil, c.timeoutOf(k))
		case k.isParked:
			k.wake()
		default:
			c.send(k)
		}
	}
}

// hangUpLater exists because the goroutines of a link keep alive a client that the program has dropped.
func (c *connection) hangUpLater() {
	if c.link == nil {
		return
	}
	c.hangUp = c.after(hangUpAfter, func() {
		if !c.isTicking {
			c.stopDialing()
			c.dropLink()
		}
	})
}

func (c *connection) stopHangUp() {
	if c.hangUp != nil {
		c.hangUp.Stop()
		c.hangUp = nil
	}
}

// ---- the end

func (c *connection) beginClosing() {
	c.isClosing = true
	for _, k := range c.calls() {
		if !k.isFinal {
			c.finish(k, nil, closedError())
		}
	}
}

// poll unlocks the mutex between its checks.
func (c *connection) poll(interval time.Duration, isDone func() bool) {
	for !isDone() {
		c.mu.Unlock()
		time.Sleep(interval)
		c.mu.Lock()
	}
}

// flush waits until the releases have their responses, or for a short time. Early ones get longer.
func (c *connection) flush() {
	giveUpAt := time.Now().Add(finishTime)
	c.poll(time.Millisecond, func() bool {
		return len(c.open) == 0 || (time.Now().After(giveUpAt) && !c.early.areAwaited())
	})
}

// close flushes, and then waits for all goroutines. It locks the mutex itself.
func (c *connection) close() {
	c.mu.Lock()
	c.flush()
	for _, k := range c.calls() {
		c.finish(k, nil, closedError())
	}
	c.link = nil
	c.stopHangUp()
	c.stop()
	c.mu.Unlock()
	c.goroutines.Wait()
}
