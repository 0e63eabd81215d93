package holdfast

import "time"

// A session's first acquires cost the service several commits each, so only a few are open at a time.
// docs/internals/clients.md has the rules. The methods need the mutex.

// newSessions is what the new sessions of a client share.
type newSessions struct {
	open  int
	ready minHeap[*newSession] // the sessions that only the shared bound holds up, by their oldest acquire
}

// newSession paces the acquires of one session.
type newSession struct {
	ranked
	client    *Client
	responses int
	open      int
	waiting   minHeap[*acquiring]
}

func (s *newSession) isOver() bool { return s.responses >= newSessionAcquires }

func (s *newSession) add(a *acquiring) {
	a.newSession = s
	s.waiting.set(a, a.order)
	a.park(time.Time{}, nil)
	s.advance()
}

func (s *newSession) remove(a *acquiring, how firstResponse) {
	a.newSession = nil
	s.waiting.remove(a)
	if how != withdrawn {
		s.responses++
	}
	s.stopCounting(a)
}

func (s *newSession) stopCounting(a *acquiring) {
	if a.counted != nil {
		a.counted.Stop()
		a.counted = nil
		s.open--
		s.client.newSessions.open--
	}
	s.advance()
}

// advance sends what the bounds allow, also for other sessions.
func (s *newSession) advance() {
	if s.client.conn.isClosing {
		return
	}
	for s.isOver() && len(s.waiting) > 0 {
		s.sendOldest()
	}
	s.rerank()
	for all := &s.client.newSessions; all.open < newSessionsOpenMax && len(all.ready) > 0; {
		next := all.ready[0]
		next.count(next.sendOldest())
		next.rerank()
	}
}

func (s *newSession) rerank() {
	if len(s.waiting) > 0 && s.open < newSessionAcquires {
		s.client.newSessions.ready.set(s, s.waiting[0].order)
	} else {
		s.client.newSessions.ready.remove(s)
	}
}

func (s *newSession) sendOldest() *acquiring {
	a := s.waiting[0]
	s.waiting.remove(a)
	a.send()
	return a
}

func (s *newSession) count(a *acquiring) {
	s.open++
	s.client.newSessions.open++
	a.counted = s.client.conn.after(newSessionPatience, func() { s.stopCounting(a) })
}
