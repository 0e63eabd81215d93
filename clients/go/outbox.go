package holdfast

import (
	"cmp"
	"slices"
)

// outbox has the requests of a link that are not written yet. Upkeep goes first, and in frames of its own,
// because an overloaded server makes frames with new work wait. Requests for one lock stay in order.
type outbox struct {
	upkeep []request
	work   []request
}

// isUpkeep reports whether the request keeps or frees what the client already has.
func (r *request) isUpkeep() bool {
	switch r.Op {
	case "renew", "release", "downgrade", "session.keepalive", "session.end":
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
	if r.isUpkeep() {
		o.upkeep = append(o.upkeep, r)
	} else {
		o.work = append(o.work, r)
	}
}

// take moves the requests to write next into buffer: all upkeep, and one frame of new work.
func (o *outbox) take(buffer []request) []request {
	buffer = buffer[:0]
	if len(o.upkeep) > 0 && len(o.work) > 0 {
		buffer = o.appendWithEarlierWork(buffer)
	} else {
		buffer = append(buffer, o.upkeep...)
	}
	count := min(len(o.work), frameRequests)
	buffer = append(buffer, o.work[:count]...)
	o.upkeep, o.work = o.upkeep[:0], slices.Delete(o.work, 0, count)
	return buffer
}

// appendWithEarlierWork appends the upkeep, and takes along the earlier work on the same locks.
func (o *outbox) appendWithEarlierWork(buffer []request) []request {
	lastIDs, isBusy := make(map[string]uint64, len(o.upkeep)), map[string]bool{}
	for _, r := range o.upkeep {
		lastIDs[r.subject()] = r.ID
	}
	var ordered []request
	o.work = slices.DeleteFunc(o.work, func(r request) bool {
		isEarlier := r.ID < lastIDs[r.subject()]
		if isEarlier {
			ordered, isBusy[r.subject()] = append(ordered, r), true
		}
		return isEarlier
	})
	for _, r := range o.upkeep {
		if isBusy[r.subject()] {
			ordered = append(ordered, r)
		} else {
			buffer = append(buffer, r)
		}
	}
	slices.SortFunc(ordered, func(a, b request) int { return cmp.Compare(a.ID, b.ID) })
	return append(buffer, ordered...)
}

// cutFrame returns the first frame of at least one request, and the rest.
func cutFrame(requests []request) (frame, rest []request) {
	end := 1
	for end < min(len(requests), frameRequests) && requests[end].isUpkeep() == requests[0].isUpkeep() {
		end++
	}
	return requests[:end], requests[end:]
}
