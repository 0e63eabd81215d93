package holdfast

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// The client has no clock of its own to age: it keeps every time as a time.Time.
func TestALockIsRenewedAndExpiresWhileNumbersOutgrow32Bits(t *testing.T) {
	t.Parallel()
	for _, limit := range []uint64{1 << 31, 1 << 32} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			t.Parallel()
			s := newService(t, "acquire", "renew")
			client := s.client()
			client.conn.lastID = limit - 3
			client.conn.turns[client.conn.urls[0]].Store(uint32(limit - 1))
			acquiring := acquireLater(background, client, TTL(3*time.Second), Wait(millis(int64(limit))))
			r := s.next("acquire")
			equal(t, r.WaitMs, waitMax.Milliseconds())
			r.grant(fields{"fencingToken": limit})
			lock := mustLock(t, acquiring)
			equal(t, lock.FencingToken(), limit)
			s.next("renew").grant(fields{"ttlMs": 3_000, "expiresInMs": 3_000})
			equal(t, s.next("renew").ID > limit, true)
			await(t, lock.Context().Done())
			equal(t, context.Cause(lock.Context()), ErrLockLost)
		})
	}
}
