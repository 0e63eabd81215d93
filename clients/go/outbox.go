package holdfast

import (
	"cmp"
	"slices"
)

// outbox has the requests of a link that are not written yet. Upkeep goes first, and in frames of its own,
// because an overloaded server makes frames with new work wait. Requests for one lock stay in order.
type outbox struct {
	upkeep []request
	// The upkeep that must follow earlier work on its lock, with that work, and the subjects of both.
	ordered   []request
	isOrdered map[string]bool

	// Work is numbered from 1, so that upkeep finds the work on its lock without a search.
	work     []unsent
	taken    int            // the number before that of work[0]
	lastWork map[string]int // by subject
}

type unsent struct {
	request
	previous int  // the number of the previous work on the subject
	isMoved  bool // to ordered
}

// isUpkeep reports whether the request keeps or frees what the client already has.
func (r *request) isUpkeep() bool {
	switch r.Op {
	case "renew", "adopt", "release", "downgrade", "session.keepalive", "session.end":
		return true
	}
	return false
}

// subject returns the name of the lock, or the id of the session.
func (r *request) subject() string {
	return cmp.Or(r.Name, r.SessionID)
}

// add needs rising ids, except for those of pings.
func (o *outbox) add(r request) {
	if o.lastWork == nil {
		o.lastWork, o.isOrdered = map[string]int{}, map[string]bool{}
	}
	subject := r.subject()
	last := o.lastWork[subject]
	switch {
	case !r.isUpkeep():
		o.work = append(o.work, unsent{request: r, previous: last})
		o.lastWork[subject] = o.taken + len(o.work)
	case last == 0 && !o.isOrdered[subject]:
		o.upkeep = append(o.upkeep, r)
	default:
		for last > o.taken {
			earlier := &o.work[last-o.taken-1]
			o.ordered, earlier.isMoved, last = append(o.ordered, earlier.request), true, earlier.previous
		}
		delete(o.lastWork, subject)
		o.ordered, o.isOrdered[subject] = append(o.ordered, r), true
	}
}

// take moves the requests to write next into buffer: all upkeep, and one frame of new work.
func (o *outbox) take(buffer []request) []request {
	slices.SortFunc(o.ordered, func(a, b request) int { return cmp.Compare(a.ID, b.ID) })
	buffer = append(append(buffer[:0], o.upkeep...), o.ordered...)
	for _, r := range o.ordered {
		delete(o.isOrdered, r.subject())
	}
	o.upkeep, o.ordered = o.upkeep[:0], nil
	emptied := o.work[:0]
	for full := len(buffer) + frameRequests; len(o.work) > 0 && len(buffer) < full; o.work = o.work[1:] {
		next := &o.work[0]
		if o.taken++; o.lastWork[next.subject()] == o.taken {
			delete(o.lastWork, next.subject())
		}
		if !next.isMoved {
			buffer = append(buffer, next.request)
		}
	}
	if len(o.work) == 0 {
		o.work = emptied
	}
	return buffer
}

// cutFrame returns the first frame of at least one request, and the rest.
func cutFrame(requests []request) (frame, rest []request) {
	end := 1
	for end < min(len(requests), frameRequests) && requests[end].isUpkeep() == requests[0].isUpkeep() {
		end++
	}
	return requests[:end], requests[end:]
}
