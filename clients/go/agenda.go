package holdfast

import "time"

// agenda indexes the open calls of a connection, so that a tick visits only those that need it.
type agenda struct {
	timers      minHeap[*callEntry] // all calls, by their timeout or their next copy
	overdue     minHeap[*callEntry] // renewals that were sent, by when they may be overdue
	halfways    minHeap[*callEntry] // renewals in flight, by when half of their time is over
	finishing   minHeap[*callEntry] // renewals in flight beyond that, by their deadlines
	delays      minHeap[*callEntry] // other calls in flight, by the tickTime at which they may be delayed
	moving      map[*call]bool      // waits that were sent again, and are not queued yet
	unconfirmed map[*call]bool      // waits and watches that the server has yet to accept
	waits       int
}

// callEntry is the position of one call in one heap.
type callEntry struct {
	ranked
	call *call
}

func (a *agenda) add(k *call) {
	k.timer.call, k.overdue.call, k.halfway.call, k.finishing.call, k.delay.call = k, k, k, k, k
	if !k.waitUntil.IsZero() {
		a.waits++
	}
}

// update must follow add, and every change of an open call's times or state.
func (a *agenda) update(k *call) {
	a.unlist(k)
	if k.resendAt.IsZero() {
		a.timers.set(&k.timer, rankOf(k.giveUpAt))
	} else {
		a.timers.set(&k.timer, min(rankOf(k.giveUpAt), rankOf(k.resendAt)))
	}
	if k.isRenewal() && k.sends > 0 {
		a.overdue.set(&k.overdue, rankOf(k.firstSentAt)+k.overdueAfter())
	}
	if k.isInFlight && k.isRenewal() {
		a.halfways.set(&k.halfway, rankOf(k.firstSentAt)+k.giveUpAt.Sub(k.firstSentAt)/2)
	} else if k.isInFlight && k.Op != "list" && k.Op != "force" {
		// A listing is slow on any server, and a forced release can't be sent again.
		a.delays.set(&k.delay, k.delayedAt(0))
	}
	if !k.waitUntil.IsZero() && k.sends > 1 && k.isUnconfirmed() {
		a.moving[k] = true
	}
	if k.isUnconfirmed() && !k.isParked && (k.Op == "watch" || !k.waitUntil.IsZero()) {
		a.unconfirmed[k] = true
	}
}

// anyUnconfirmed returns nil if there is none.
func (a *agenda) anyUnconfirmed() *call {
	for k := range a.unconfirmed {
		return k
	}
	return nil
}

// mustFinishBy reports whether a renewal with this deadline or an earlier one must finish on its server.
func (a *agenda) mustFinishBy(deadline time.Duration, now time.Time) bool {
	for a.halfways.hasDue(rankOf(now)) {
		k := a.halfways[0].call
		a.halfways.remove(&k.halfway)
		a.finishing.set(&k.finishing, rankOf(k.giveUpAt))
	}
	return a.finishing.hasDue(deadline)
}

func (a *agenda) remove(k *call) {
	a.unlist(k)
	a.timers.remove(&k.timer)
	if !k.waitUntil.IsZero() {
		a.waits--
	}
}

func (a *agenda) unlist(k *call) {
	a.overdue.remove(&k.overdue)
	a.halfways.remove(&k.halfway)
	a.finishing.remove(&k.finishing)
	a.delays.remove(&k.delay)
	delete(a.moving, k)
	delete(a.unconfirmed, k)
}

// delayedAt returns the tickTime at which a call in flight is delayed, after so many changes of server.
func (k *call) delayedAt(moves int) time.Duration {
	return k.sentAtTick + min(delayMax, k.overdueAfter())<<moves
}
