package holdfast

import "time"

// agenda indexes the open calls of a connection, so that a tick visits only those that need it.
type agenda struct {
	timers   minHeap[*callEntry] // all calls, by their timeout or their next copy
	overdue  minHeap[*callEntry] // renewals that were sent, by when they may be overdue
	halfways minHeap[*callEntry] // renewals in flight, by when half of their time is over
	delays   minHeap[*callEntry] // other calls in flight, by the tickTime at which they may be delayed
	moving   map[*call]bool      // waits that were sent again, and are not queued yet
	waits    int
}

// callEntry is the position of one call in one heap.
type callEntry struct {
	ranked
	call *call
}

func (a *agenda) add(k *call) {
	k.timer.call, k.overdue.call, k.halfway.call, k.delay.call = k, k, k, k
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
	} else if k.isInFlight {
		a.delays.set(&k.delay, k.delayedAt(0))
	}
	if !k.waitUntil.IsZero() && k.sends > 1 && k.isUnconfirmed() {
		a.moving[k] = true
	}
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
	a.delays.remove(&k.delay)
	delete(a.moving, k)
}

// delayedAt returns the tickTime at which a call in flight is delayed, after so many changes of server.
func (k *call) delayedAt(moves int) time.Duration {
	return k.sentAtTick + min(delayMax, k.overdueAfter())<<moves
}
