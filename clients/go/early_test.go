package holdfast

// These tests have orders of responses that the conformance suite can't arrange.

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func newEarlyService(t *testing.T) *service {
	s := newService(t, "acquire", "release")
	s.hasEarlyRelease = true
	return s
}

func (s *service) granted(client *Client) *Lock {
	result := acquireLater(background, client)
	s.next("acquire").grant(nil)
	return mustLock(s.t, result)
}

func (s *service) returnedEarly(lock *Lock) received {
	result := lock.beginRelease(0)
	r := s.next("release")
	equal(s.t, r.Early, true)
	r.push(fields{"id": r.ID, "event": "released"})
	equal(s.t, await(s.t, result), nil)
	return r
}

func (r received) confirm() { r.push(fields{"id": r.ID, "status": 204}) }

type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestARejectionThatTheRetryOvertakesIsNotDelivered(t *testing.T) {
	t.Parallel()
	s := newEarlyService(t)
	client := s.client()
	release := s.returnedEarly(s.granted(client))
	result := acquireLater(background, client)
	first := s.next("acquire")
	release.reject(504, "outcome_unknown")
	s.next("release").confirm()
	first.reject(409, "lock_held")
	second := s.next("acquire")
	equal(t, second.LockToken, first.LockToken)
	second.reject(409, "lock_held")
	is(t, await(t, result).err, ErrLockHeld)
}

func TestRejectionsBeforeAReleaseAndAfterItsCommitAreDelivered(t *testing.T) {
	t.Parallel()
	s := newEarlyService(t)
	client := s.client()
	lock := s.granted(client)
	earlier := acquireLater(background, client)
	request := s.next("acquire")
	release := s.returnedEarly(lock)
	request.reject(409, "lock_held")
	is(t, await(t, earlier).err, ErrLockHeld)

	later := acquireLater(background, client)
	request = s.next("acquire")
	release.confirm()
	request.reject(409, "lock_held")
	is(t, await(t, later).err, ErrLockHeld)
}

func TestOnlyAnEarlyReleaseThatFailsForGoodIsLogged(t *testing.T) {
	t.Parallel()
	s, lines := newEarlyService(t), make(logLines, 100)
	client := s.client(WithLogger(slog.New(slog.NewTextHandler(lines, nil))))
	s.returnedEarly(s.granted(client)).reject(410, "not_held")
	s.returnedEarly(s.granted(client)).reject(403, "forbidden")
	line := await(t, lines)
	equal(t, strings.Contains(line, "may stay held") && strings.Contains(line, "forbidden"), true)
}

func TestAnEarlyReleaseInASessionIsNotGivenUp(t *testing.T) {
	t.Parallel()
	s := newService(t, "release")
	s.hasEarlyRelease = true
	session, err := s.client().Session(background)
	is(t, err, nil)
	lock, err := session.Acquire(background, "a")
	is(t, err, nil)
	s.returnedEarly(lock).reject(500, "internal")
	retry := s.next("release")
	equal(t, retry.LockToken, lock.token)
	retry.confirm()
}

func TestCloseWaitsOnlyForTheRestOfTheTimeout(t *testing.T) {
	t.Parallel()
	for _, left := range []time.Duration{0, time.Hour} {
		conn := newService(t).client().conn
		k := &call{Op: "release", giveUpAt: time.Now().Add(left), done: func(*message, *Error) {}}
		conn.markEarly(k, &Lock{})
		conn.register(k)
		conn.returnEarly(k)
		equal(t, conn.early.areAwaited(), left > 0)
		conn.finish(k, &message{Status: 204}, nil)
	}
}

func TestAnOldServerGetsNoEarlyRelease(t *testing.T) {
	t.Parallel()
	s := newService(t)
	is(t, mustLock(t, acquireLater(background, s.client())).Release(background), nil)
	equal(t, s.next("release").Early, false)
}
