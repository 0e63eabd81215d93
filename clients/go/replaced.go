package holdfast

// The previous link of a connection. The methods need the mutex, unless they lock it themselves.

import (
	"maps"
	"time"
)

// lateRenewal is a copy that a replaced link has yet to respond to. On a slow service it succeeds first.
type lateRenewal struct {
	call   *call
	sentAt time.Time
}

// replace must be called before the next link sends the open calls.
func (c *connection) replace(replaced, next *link) {
	replaced.late = map[uint64]lateRenewal{}
	for id, k := range c.open {
		if k.isRenewal() && k.isInFlight {
			replaced.late[id] = lateRenewal{k, k.sentAt}
		}
	}
	c.spawn(func() { c.retire(replaced, next) })
}

// retire closes a replaced link once the new one has queued its waits, and its renewals have ended. It
// locks the mutex itself.
func (c *connection) retire(replaced, next *link) {
	defer replaced.close()
	giveUpAt := time.Now().Add(lateRenewalMax)
	for isNeeded := true; isNeeded && c.ctx.Err() == nil; {
		sleep(c.ctx, overlap)
		c.mu.Lock()
		maps.DeleteFunc(replaced.late, func(_ uint64, r lateRenewal) bool { return c.open[r.call.ID] == nil })
		hasWaits := next != nil && c.link == next && (len(c.backlog) > 0 || len(c.agenda.moving) > 0)
		isNeeded = hasWaits || (len(replaced.late) > 0 && time.Now().Before(giveUpAt))
		c.mu.Unlock()
	}
}

func (c *connection) receivedLate(replaced *link, m *message) {
	r, isRenewal := replaced.late[m.ID]
	if !isRenewal {
		c.listener.lateEvent(m)
	} else if m.Status == 200 && c.open[r.call.ID] != nil && !c.cluster.isReplaced(replaced.clusterReport) {
		c.renewedLate(r, m)
	}
}

func (c *connection) renewedLate(r lateRenewal, m *message) {
	k, lastSentAt := r.call, r.call.sentAt
	k.sentAt = r.sentAt
	c.renewed(k, time.Now())
	c.finish(k, m, nil)
	if k.staysOpen != nil && k.staysOpen(k) {
		k.sentAt, k.firstSentAt = lastSentAt, lastSentAt
		c.open[k.ID] = k
		c.agenda.add(k)
		c.agenda.update(k)
	}
}
