package holdfast

import (
	"testing"
	"time"
)

// A call has 4,000 s, so a renewal is overdue after 800 s, and must finish on its server after 2,000 s.
func TestWhenASlowServerIsLeft(t *testing.T) {
	t.Parallel()
	type sent struct {
		op         string
		ago, span  time.Duration
		isRejected bool
	}
	slow, slowRead := sent{"renew", 1400, 4000, false}, sent{"get", 1400, 4000, false}
	for name, c := range map[string]struct {
		successTook time.Duration
		calls       []sent
		isLeft      bool
	}{
		"overdue":                           {0, []sent{slow}, true},
		"as slow as before":                 {1400, []sent{slow}, false},
		"much slower than before":           {600, []sent{slow}, true},
		"rejected":                          {1400, []sent{{"renew", 1400, 4000, true}}, true},
		"a delayed read":                    {0, []sent{slowRead}, true},
		"a read as slow as the renewals":    {1400, []sent{slowRead}, false},
		"a more urgent renewal must finish": {0, []sent{slow, {"renew", 2100, 4000, false}}, false},
		"a less urgent renewal must finish": {0, []sent{slow, {"renew", 21000, 40000, false}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newRig(t, 1)
			conn, now := r.conn, time.Now()
			conn.link.url, conn.linkedAt = conn.urls[0], now.Add(-time.Hour)
			open := func(s sent) *call {
				k := &call{Op: s.op, done: func(*message, *Error) {}, sends: 1}
				k.sentAt, k.sentAtTick = now.Add(-s.ago*time.Second), -s.ago*time.Second
				k.firstSentAt, k.giveUpAt, k.isInFlight = k.sentAt, k.sentAt.Add(s.span*time.Second), !s.isRejected
				conn.register(k)
				conn.agenda.update(k)
				t.Cleanup(func() { conn.forget(k) })
				return k
			}
			conn.received(&message{ID: open(sent{"renew", c.successTook, 4000, false}).ID, Status: 200})
			for _, s := range c.calls {
				open(s)
			}
			conn.checkRenewals(now)
			conn.checkDelays(now)
			equal(t, conn.leavingFor != nil, c.isLeft)
		})
	}
}
