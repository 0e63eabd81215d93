package holdfast

import "time"

// schedule orders locks by a time, so that a tick visits only those that are due. The runtime's timers
// would not do, because they may stop while the machine sleeps. It needs the connection's mutex.
type schedule struct {
	entries minHeap[*entry]
	// elapsed advances with the faster of the monotonic clock and the wall clock. It can therefore
	// make an entry seem due early, but never late.
	elapsed time.Duration
	readAt  time.Time // when elapsed was last advanced
}

// entry is the position of one lock in one schedule.
type entry struct {
	ranked // at, as a value of elapsed
	lock   *Lock
	at     time.Time
}

func (s *schedule) set(e *entry, at time.Time) {
	e.at = at
	s.entries.set(e, s.elapsed+timeLeft(at, s.readAt))
}

func (s *schedule) remove(e *entry) { s.entries.remove(e) }

// run removes and visits the locks that are due. It returns the time until the next one, or Forever.
func (s *schedule) run(now time.Time, visit func(*Lock)) time.Duration {
	s.elapsed -= timeLeft(s.readAt, now)
	s.readAt = now
	for len(s.entries) > 0 {
		switch first := s.entries[0]; {
		case first.rank > s.elapsed:
			return first.rank - s.elapsed
		case timeLeft(first.at, now) > 0:
			s.set(first, first.at)
		default:
			s.remove(first)
			visit(first.lock)
		}
	}
	return Forever
}
