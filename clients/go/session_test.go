package holdfast

import (
	"testing"
	"time"
)

func sessionWith(t *testing.T, client *Client, options ...[]AcquireOption) (*Session, []*Lock) {
	t.Helper()
	session, err := client.Session(background)
	is(t, err, nil)
	locks := make([]*Lock, len(options))
	for i := range locks {
		locks[i], err = session.Acquire(background, string(rune('a'+i)), options[i]...)
		is(t, err, nil)
	}
	return session, locks
}

func TestReleaseLocksReleasesThoseWithADelayBeforeTheirSession(t *testing.T) {
	t.Parallel()
	s := newService(t)
	client := s.client()
	sessionWith(t, client, nil, []AcquireOption{LockDelay(time.Minute)})
	is(t, client.Shutdown(ReleaseLocks()), nil)
	end := s.next("session.end")
	equal(t, len(s.requests["release"]), 1)
	release := s.next("release")
	equal(t, release.Name, "b")
	equal(t, release.ID < end.ID, true)
}

func TestAForcedReleaseEndsOnlyItsOwnLock(t *testing.T) {
	t.Parallel()
	s := newService(t)
	session, locks := sessionWith(t, s.client(), nil, nil)
	first := s.next("acquire")
	first.push(first.forcing())
	await(t, locks[0].Context().Done())
	is(t, locks[1].Err(), nil)
	is(t, session.Err(), nil)
}

func TestACampaignAndItsSessionOutlastClose(t *testing.T) {
	t.Parallel()
	s := newService(t)
	client := s.client(WithDefaults(TTL(3 * time.Second)))
	session, _ := sessionWith(t, client, nil)
	for leadership, err := range session.Campaign(background, "leader") {
		is(t, err, nil)
		client.Shutdown(Grace(0), ReleaseLocks())
		await(t, leadership.Context().Done())
		equal(t, s.next("release").Name, "a")
		s.next("acquire").socket.CloseNow()
		for range len(s.requests["session.keepalive"]) + 2 {
			s.next("session.keepalive")
		}
		for len(s.requests["release"]) > 0 {
			equal(t, s.next("release").Name, "a")
		}
		equal(t, len(s.requests["session.end"]), 0)
		break
	}
	equal(t, s.next("release").Name, "leader")
	s.next("session.end")
	await(t, client.conn.ctx.Done())
}

func TestASessionExpiresAfterCloseOnceItsCampaignHasEnded(t *testing.T) {
	t.Parallel()
	s := newService(t)
	client := s.client(WithDefaults(TTL(3 * time.Second)))
	session, _ := sessionWith(t, client, nil)
	for range session.Campaign(background, "leader") {
		client.Shutdown(Grace(0))
		break
	}
	await(t, client.conn.ctx.Done())
	equal(t, s.next("release").Name, "leader")
	equal(t, len(s.requests["release"])+len(s.requests["session.end"]), 0)
}

func TestReleaseLocksContradictsLeaveLocks(t *testing.T) {
	t.Parallel()
	err := newService(t).client().Shutdown(ReleaseLocks(), LeaveLocks())
	equal(t, err.(*Error).Code, "bad_request")
}

func TestOnlyTheLocksThatAKeepAliveListsAreVerified(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire", "verify", "session.keepalive")
	go func() {
		for i := range 2 {
			(<-s.requests["acquire"]).grant(fields{"fencingToken": 1_799_000_000_000_001 + i})
		}
	}()
	_, locks := sessionWith(t, s.client(), nil, nil)
	s.next("session.open").socket.CloseNow()
	s.next("session.keepalive").grant(fields{"expiresInMs": 6_000, "forced": []uint64{locks[1].FencingToken()}})
	s.next("verify").reject(500, "internal")
	s.next("session.keepalive").grant(fields{"forced": []uint64{}})
	verify := s.next("verify")
	equal(t, verify.LockToken, locks[1].LockToken())
	verify.grant(fields{"current": false})
	await(t, locks[1].Context().Done())
	is(t, locks[0].Err(), nil)
}
