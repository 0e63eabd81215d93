package holdfast

import (
	"testing"
	"time"
)

func TestAReleasePassesABacklogOfAcquires(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire", "ping")
	client := s.client()
	acquiring := acquireLater(background, client, TTL(time.Hour))
	greeting := s.next("ping")
	greeting.grant(fields{"cluster": s.cluster, "restore": 0})
	s.next("acquire").grant(nil)
	lock := mustLock(t, acquiring)

	client.conn.mu.Lock()
	for range unreadMax {
		acquire := &call{Op: "acquire", giveUpAt: time.Now().Add(time.Hour), done: func(*message, *Error) {}}
		client.conn.submit(acquire, 0)
	}
	client.conn.mu.Unlock()
	for range unreadMax - 1 {
		s.next("acquire")
	}
	is(t, lock.Release(background), nil)
	equal(t, len(s.requests["acquire"]), 0)

	s.next("ping").grant(nil)
	s.next("acquire")
}
